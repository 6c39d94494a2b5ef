//! Changes the members, the leaders and the format of a cluster.

use onebox_admin::{
    ActivateFormat, AddMember, Departure, Empty, FormatActivation, MemberId, MemberRemoval,
    PromoteMember, Promotion, RemoveMember, TransferLeadership,
};
use onebox_service::Format;

use super::{Execute, Operator, Route};
use crate::admin::error::OperationError;
use crate::admin::format::FormatReport;
use crate::admin::text_values::id;
use crate::admin::{Command, SameHost};

pub(super) const ROUTES: &[Route] = &[
    Route::of(AddMember),
    Route::of(PromoteMember),
    Route::of(TransferLeadership),
    Route::of(RemoveMember),
    Route::of(ActivateFormat),
];

impl Execute for AddMember {
    fn execute(operator: &Operator<'_>, new: MemberId) -> Result<Empty, OperationError> {
        operator.command_all(Command::Add(id("member", &new.member)?)).map(|()| Empty {})
    }
}

impl Execute for PromoteMember {
    fn execute(operator: &Operator<'_>, it: Promotion) -> Result<Empty, OperationError> {
        let same_host = if it.same_host { SameHost::Allowed } else { SameHost::Refused };
        operator
            .command_all(Command::Promote(id("member", &it.member)?, same_host))
            .map(|()| Empty {})
    }
}

impl Execute for TransferLeadership {
    fn execute(operator: &Operator<'_>, to: MemberId) -> Result<Empty, OperationError> {
        operator.command_all(Command::Transfer(id("member", &to.member)?)).map(|()| Empty {})
    }
}

impl Execute for RemoveMember {
    fn execute(operator: &Operator<'_>, it: MemberRemoval) -> Result<Departure, OperationError> {
        operator.begin_removal(id("member", &it.member)?, it.allow_data_loss)
    }
}

impl Execute for ActivateFormat {
    fn execute(operator: &Operator<'_>, it: FormatActivation) -> Result<Empty, OperationError> {
        let format = Format(it.format);
        let report =
            FormatReport::collect(operator, format).map_err(OperationError::Unavailable)?;
        report.check(it.force)?;
        let activated = operator.command_all(Command::ActivateFormat(format));
        activated.map(|()| Empty {}).map_err(|error| match error {
            OperationError::Refused(_) => error,
            OperationError::Unavailable(_) | OperationError::Unconfirmed(_) => error
                .reworded(|why| format!("{why}; repeat the command to complete the activation")),
        })
    }
}
