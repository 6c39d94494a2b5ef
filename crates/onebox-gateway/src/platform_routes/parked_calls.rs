//! The route through which an administrator continues or ends parked outside calls.

use onebox_admin::{CallDecisionAction, DecidedCalls};
use onebox_service::delivery::{DeliveryCommand, Operation};
use onebox_service::message::MESSAGE_BYTES_MAX;
use onebox_service::outside_call::{CallAction, CallDecision};
use prost_reflect::DescriptorPool;

use crate::platform_routes::tenant_request::TenantRequest;
use crate::request::call_response::{UnreadableResponse, read_call_response};
use crate::request::foreign_json::parse_foreign_json;
use crate::request::problem::Problem;
use crate::state::gateway::Reply;

pub(super) async fn decide(request: TenantRequest<'_>) -> Result<Reply, Box<Problem>> {
    let onebox_admin::CallDecision { action, number, response, status } = request.json()?;
    if number == Some(0) {
        return Err(Problem::invalid("field number: the first call has the number 1"));
    }
    if status.is_some_and(|it| !(400..500).contains(&it)) {
        return Err(Problem::invalid("field status: a refusal has a status from 400 to 499"));
    }
    let execute = async |action: CallAction, response| {
        let decision = CallDecision {
            number: number.unwrap_or(0),
            action: action.into(),
            response,
            status: status.unwrap_or(0),
        };
        request.execute(DeliveryCommand::new(&request.name, Operation::DecideCalls(decision))).await
    };
    let decided = match action {
        CallDecisionAction::Retry => execute(CallAction::Retry, Vec::new()).await,
        CallDecisionAction::Refuse => execute(CallAction::Refuse, Vec::new()).await,
        CallDecisionAction::GiveUp => execute(CallAction::GiveUp, Vec::new()).await,
        CallDecisionAction::Complete => {
            let (Some(json), Some(_)) = (response, number) else {
                return Err(Problem::invalid("`complete` needs the fields number and response"));
            };
            let returns = execute(CallAction::Inspect, Vec::new()).await?.returns;
            let response = encode(request.gateway.schema().descriptors, &returns, &json);
            let invalid =
                |error| Problem::invalid(format!("field response is no {returns}: {error}"));
            execute(CallAction::Complete, response.map_err(invalid)?).await
        }
    };
    Ok(request.reply_json(&DecidedCalls { numbers: decided?.decided_calls }))
}

fn encode(descriptors: &[u8], returns: &str, json: &str) -> Result<Vec<u8>, UnreadableResponse> {
    let pool = DescriptorPool::decode(descriptors).unwrap_or_default();
    let returns = pool.get_message_by_name(returns).ok_or("this build lacks that message")?;
    let response = read_call_response(parse_foreign_json(json.as_bytes())?, &returns)?;
    if response.len() > MESSAGE_BYTES_MAX {
        return Err(format!("its declared fields exceed {MESSAGE_BYTES_MAX} bytes").into());
    }
    Ok(response)
}
