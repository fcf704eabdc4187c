//! Every key of a transaction needs a grant.

use super::Secured;
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::check_operation::Expected;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::transact_operation::Kind;
use tonic::Code;

#[tokio::test(flavor = "multi_thread")]
async fn transaction_with_one_key_outside_the_grants_writes_nothing() {
    let secured = Secured::start();
    let ca = secured.path("cluster/certs/ca");
    let shop = secured.create(&ca, "shop", "create-client shop --read orders/ --write cart/");
    if !isotherm_client::secure(&shop).unwrap() {
        return isotherm_testkit::skip("this test needs a process of its own");
    }
    secured.admin("range split m");
    let node = format!("127.0.0.1:{}", secured.port + 10);
    let mut kv = KvClient::new(isotherm_transport::connect(&node).await.unwrap());
    let add = |key: &'static str| {
        Kind::Add(pb::AddOperation { key: key.into(), amount: 1, ..Default::default() })
    };
    let get = |key: &'static str| Kind::Get(pb::GetOperation { key: key.into() });
    let check = |key: &'static str| {
        Kind::Check(pb::CheckOperation { key: key.into(), expected: Some(Expected::Absent(true)) })
    };
    let persist = Kind::Persist(pb::PersistOperation { key: "orders/1".into() });
    let file = secured.path("txn");
    for (line, kind, is_allowed) in [
        ("get orders/1", get("orders/1"), true),
        ("check orders/1 --absent", check("orders/1"), true),
        ("add orders/1 1", add("orders/1"), false),
        ("persist orders/1", persist, false),
        ("get other", get("other"), false),
        ("check other --absent", check("other"), false),
    ] {
        let operations =
            [add("cart/n"), kind].map(|kind| pb::TransactOperation { kind: Some(kind) });
        let request = pb::TransactRequest { operations: operations.into(), ..Default::default() };
        let refused = kv.transact(request).await.err();
        let code = refused.as_ref().map(tonic::Status::code);
        assert_eq!(code, (!is_allowed).then_some(Code::PermissionDenied), "{line}: {refused:?}");

        std::fs::write(&file, format!("add cart/n 1\n{line}\n")).unwrap();
        let output = secured.run_within("30s", &shop, &format!("txn {}", file.display()));
        let expected = if is_allowed { (0, false) } else { (5, true) };
        assert_eq!(
            (output.code, output.err.contains("do not allow")),
            expected,
            "{line}: {output:?}"
        );
    }
    secured.admin("put other secret");
    let transactions = [check("other"), check("orders/1"), add("other")].map(|kind| {
        let operations =
            [add("cart/n"), kind].map(|kind| pb::TransactOperation { kind: Some(kind) });
        pb::TransactRequest { operations: operations.into(), ..Default::default() }
    });
    let request = pb::TransactManyRequest { transactions: transactions.into() };
    let outcomes = kv.transact_many(request).await.unwrap().into_inner().outcomes;
    let failures = outcomes.into_iter().map(|outcome| match outcome.kind.unwrap() {
        pb::transact_outcome::Kind::Failure(failure) => Some((failure.reason(), failure.applied())),
        pb::transact_outcome::Kind::Response(_) => None,
    });
    let denied = Some((pb::Reason::PermissionDenied, pb::Applied::No));
    assert_eq!(Vec::from_iter(failures), [denied, None, denied]);
    assert_eq!(secured.admin("scan"), "cart/n\t5\nother\tsecret\n");
}
