//! What the console shows to a user who is no administrator.

use super::{Secured, page};
use isotherm_net::{Protocol, connect};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

async fn query(port: u16, authorization: &str, sql: &str, is_live: bool) -> String {
    let mut socket = connect(&format!("127.0.0.1:{port}"), Protocol::Http).await.unwrap();
    let body = json!({"sql": sql, "live": is_live}).to_string();
    let headers = format!(
        "{authorization}content-type: application/json\r\ncontent-length: {}\r\n",
        body.len()
    );
    socket
        .write_all(format!("POST /api/query HTTP/1.0\r\n{headers}\r\n{body}").as_bytes())
        .await
        .unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).await.unwrap();
    response
}

/// The password that replaces a token in the browser opens nothing.
async fn assert_signs_out(secured: &Secured, bearer: &str) {
    let signed_out = "authorization: Basic c2lnbmVkLW91dDpzaWduZWQtb3V0\r\n";
    for (authorization, status) in [("", 401), (bearer, 401), (signed_out, 204)] {
        let address = format!("127.0.0.1:{}", secured.port + 1010);
        let mut socket = connect(&address, Protocol::Http).await.unwrap();
        let request = format!("DELETE /sign-out HTTP/1.0\r\n{authorization}\r\n");
        socket.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        socket.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with(&format!("HTTP/1.0 {status}")), "{response}");
    }
    for path in ["/", "/api/viewer", "/api/running", "/api/settings", "/metrics"] {
        let refused = page(secured, path, signed_out).await;
        assert!(refused.starts_with("HTTP/1.0 401"), "{path}: {refused}");
    }
}

/// The user of the header `bearer` may use only keys that begin with `cart/`, and has written `cart/1`.
pub async fn assert_shows_only_the_cart(secured: &Secured, bearer: &str) {
    assert!(page(secured, "/", bearer).await.starts_with("HTTP/1.0 200"));
    let viewer = page(secured, "/api/viewer", bearer).await;
    for part in [r#""name":"shop""#, r#""is_administrator":false"#, r#""636172742f""#] {
        assert!(viewer.contains(part), "{viewer}");
    }
    assert_signs_out(secured, bearer).await;
    for path in [
        "live",
        "load/0",
        "activity/0",
        "ranges",
        "ranges/1",
        "keys/00",
        "indexes",
        "indexes/i/0",
        "settings",
    ] {
        let refused = page(secured, &format!("/api/{path}"), bearer).await;
        assert!(refused.starts_with("HTTP/1.0 403"), "{path}: {refused}");
    }
    secured.admin("put payroll/2026/1 7");
    secured.admin(r#"put bonus/1 {"bonus":7}"#);
    // The processes themselves may read everything.
    for port in [secured.port + 1000, secured.port + 1010] {
        let own = query(port, bearer, "SELECT _key FROM cart", false).await;
        assert!(own.contains(r#"[{"text":"cart/1"}]"#), "{own}");
        let tables = query(port, bearer, "SHOW TABLES", false).await;
        assert!(tables.contains(r#""rows":[[{"text":"cart"},{"text":"cart/"}]]"#), "{tables}");
        let inside = query(port, bearer, "SHOW TABLES FROM payroll", true).await;
        assert!(inside.contains("do not allow") && !inside.contains("rows"), "{inside}");
        let unread = query(port, bearer, "SELECT 1 FROM payroll WHERE _key = 'a'", false).await;
        assert!(unread.contains("does not exist"), "{unread}");
        // The field is only in a row that the user may not read.
        let sql = r#"SELECT bonus FROM "" WHERE _key = 'cart/1'"#;
        let hidden = query(port, bearer, sql, false).await;
        assert!(hidden.contains("the column bonus is neither"), "{hidden}");
        for is_live in [false, true] {
            let refused = query(port, bearer, r#"SELECT count(*) FROM """#, is_live).await;
            assert!(refused.contains("do not allow") && !refused.contains("rows"), "{refused}");
        }
        assert!(query(port, "", "SELECT _key FROM cart", false).await.starts_with("HTTP/1.0 401"));
    }
}
