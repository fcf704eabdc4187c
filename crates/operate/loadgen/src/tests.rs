use crate::{CallError, Interval, Offer, Patience, Step, Tries, Work};
use isotherm_client::{BoxFuture, ClientError, ErrorKind};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const PATIENCE: Patience = Patience { deadline: Duration::from_millis(1500), tries: 1 };

struct Silent;

impl Work for Silent {
    fn operate<'a>(&'a self, tries: &'a mut Tries) -> BoxFuture<'a, Result<(), CallError>> {
        Box::pin(tries.run(|_| Box::pin(std::future::pending())))
    }
}

#[tokio::test]
async fn unanswered_operations_count_in_the_interval_in_which_they_were_due() {
    let steps = vec![Step { rate: 10, seconds: 1 }, Step { rate: 300, seconds: 2 }];
    let (offer, mut seen) = (Offer { steps, patience: PATIENCE, report_seconds: 2 }, Vec::new());
    let mut note = |of: &Interval| seen.push((of.seconds.clone(), of.timed_out + of.never_begun));
    let total = offer.run(Arc::new(Silent), &CancellationToken::new(), &mut note).await;
    assert_eq!(seen, [(0..2, 310), (2..3, 300)]);
    assert!(total.offered > 100 && total.goodput == 0, "{total}");
}

#[tokio::test]
async fn refused_repeat_does_not_hide_an_unknown_outcome() {
    for (first, expected) in [(ErrorKind::Busy, false), (ErrorKind::Indeterminate, true)] {
        let mut tries = Tries::new(Patience { tries: 2, ..PATIENCE }, 0);
        let fail = |turn| {
            Err::<(), _>(CallError::from(ClientError::new(
                if turn == 0 { first } else { ErrorKind::Busy },
                "",
            )))
        };
        let outcome = tries.run(|turn| Box::pin(std::future::ready(fail(turn)))).await;
        assert_eq!(
            (outcome.map_err(|error| error.may_have_written), tries.made),
            (Err(expected), 2)
        );
    }
}
