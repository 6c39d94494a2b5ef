//! Ends the login of the caller.

use onebox::LoginEnded;
use onebox::prelude::*;

use crate::*;

impl Feature for EndLogin {
    fn run(tx: &mut Tx<'_>, _: EndLoginRequest) -> Outcome<EndLoginResponse> {
        tx.log_out();
        Ok(EndLoginResponse {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("the login ends")
                .as_user("1")
                .when(EndLoginRequest {})
                .returns(EndLoginResponse {})
                .records([LoginEnded::new(1)]),
        ]
    }
}
