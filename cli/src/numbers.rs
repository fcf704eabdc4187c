//! Parsers for numbers and durations with bounds. The help of each flag names the same bounds.

use isotherm_types::limits::TTL_MS_MAX;
use std::fmt::Display;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

/// Upper bound of most durations on the command line.
pub const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Returns a parser for numbers within `bounds`.
pub fn number<T>(bounds: RangeInclusive<T>) -> impl Fn(&str) -> Result<T, String> + Clone
where
    T: FromStr + PartialOrd + Display + Clone,
{
    move |typed| {
        let number = typed.trim().parse::<T>().ok().filter(|number| bounds.contains(number));
        number.ok_or_else(|| format!("not a number from {} to {}", bounds.start(), bounds.end()))
    }
}

/// Returns a parser for durations within `bounds`.
pub fn duration(
    bounds: RangeInclusive<Duration>,
) -> impl Fn(&str) -> Result<Duration, String> + Clone {
    move |typed| {
        let example = "expected a duration such as 10s or 500ms";
        let parsed =
            humantime::parse_duration(typed).map_err(|error| format!("{error}; {example}"))?;
        if bounds.contains(&parsed) {
            return Ok(parsed);
        }
        let [least, most] =
            [bounds.start(), bounds.end()].map(|bound| humantime::format_duration(*bound));
        Err(format!("not from {least} to {most}; {example}"))
    }
}

/// Parses the time after which a key expires.
pub fn time_to_live(typed: &str) -> Result<Duration, String> {
    if typed.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M") {
        return Err("the unit M is ambiguous: write min or months".to_owned());
    }
    duration(Duration::from_millis(1)..=Duration::from_millis(TTL_MS_MAX))(typed)
}

/// Checks that the text has the form `HOST:PORT`, with a port above 0.
pub fn address(typed: &str) -> Result<String, String> {
    let port = typed.rsplit_once(':').filter(|(host, _)| !host.is_empty());
    match port.and_then(|(_, port)| port.parse::<u16>().ok()) {
        Some(port) if port > 0 => Ok(typed.to_owned()),
        _ => Err("not HOST:PORT, such as 127.0.0.1:7400".to_owned()),
    }
}

/// Parses `IP:PORT`. The error of the standard library does not say what is expected.
pub fn listen_address(typed: &str) -> Result<SocketAddr, String> {
    typed.parse().map_err(|_| {
        let port = typed.rsplit(':').next().and_then(|port| port.parse::<u16>().ok());
        format!("not IP:PORT, such as 127.0.0.1:{}", port.unwrap_or(7410))
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn out_of_bounds_is_refused_and_error_names_bounds() {
        let parse = number(1..=64_u64);
        assert_eq!((parse("1"), parse("64")), (Ok(1), Ok(64)));
        for wrong in ["0", "65", "-1", "", "1e3", "18446744073709551616"] {
            assert_eq!(parse(wrong), Err("not a number from 1 to 64".to_owned()), "{wrong}");
        }
        let rate = number(0.001..=1e7);
        assert!(rate("0.001").is_ok() && rate("nan").is_err() && rate("1e300").is_err());
        let parse = duration(Duration::from_millis(1)..=DAY);
        assert!(parse("10s").is_ok() && parse("24h").is_ok());
        assert!(parse("0s").unwrap_err().contains("from 1ms to 1day"));
        assert!(parse("500000000000y").is_err() && parse("soon").is_err());
    }

    #[test]
    fn address_without_valid_port_is_refused() {
        assert!(address("meta.example:7400").is_ok() && address("[::1]:7400").is_ok());
        for wrong in ["foo", "foo:", ":7400", "foo:0", "foo:70000", ""] {
            assert!(address(wrong).is_err(), "{wrong}");
        }
    }
}
