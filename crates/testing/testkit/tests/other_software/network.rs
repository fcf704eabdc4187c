//! Slow name servers and busy clients.

use super::Machine;

const SLOW_LOOKUP: &str = include_str!("slow_lookup.c");

#[test]
fn slow_name_server_works_with_certificates() {
    let mut machine = Machine::new();
    machine.ok("cert create-ca ca");
    machine.ok("cert create-node --ca ca --out live 127.0.0.1 localhost");
    machine.cluster("--certs live");
    if machine.preload(SLOW_LOOKUP) {
        let line =
            format!("get k --certs live --timeout 20s --meta localhost:{}", machine.meta.port());
        assert_eq!(machine.ok(&line).out, "1\n");
    }
}

/// New members ask each other over new connections, and wait for less time than a lookup takes.
#[test]
fn meta_service_forms_with_a_slow_name_server() {
    let mut machine = Machine::new();
    if !machine.preload(SLOW_LOOKUP) {
        return;
    }
    let members = [
        machine.meta,
        machine.ports.next_address().unwrap(),
        machine.ports.next_address().unwrap(),
    ];
    let [a, b, c] = members.map(|member| member.port());
    for (id, member) in (1_u64..).zip(members) {
        let line = format!("meta --id {id} --join 1=localhost:{a},2=localhost:{b},3=localhost:{c}");
        machine.serve(&format!("meta-{id}"), member, &line);
    }
    machine.until("config show", "history.retention");
}

#[test]
fn client_that_computes_for_seven_seconds_keeps_its_connection() {
    const PROGRAM: &str = "
const session = require('http2').connect(process.argv[1]).on('close', () => process.exit(1));
session.once('ping', () => setTimeout(() => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 7000);
    session.ping((error) => process.exit(error ? 1 : 0));
}, 100));
setTimeout(() => process.exit(2), 40000);";
    let mut machine = Machine::new();
    machine.cluster("");
    machine.tool("node", &["-e", PROGRAM, &format!("http://{}", machine.servers[1].spec().listen)]);
}
