//! The handlers of the operations that need the state of a node. `admin::operations` has those that
//! only send commands to leaders.

use std::sync::Arc;

use onebox_admin::{Document, Operation, StuckWork};
use onebox_gateway::{AdminRequest, erased};
use onebox_service::{Code, Outcome, Refusal};
use serde_json::{Value, json};

use super::{
    AdminApi, chaos, data, duplicates, fields_of, fill_progress, internal, moves, rows, workflows,
};

pub(super) async fn execute(
    api: &Arc<AdminApi>,
    name: &str,
    call: &AdminRequest,
) -> Outcome<Value> {
    /// Each arm receives the declared request, and must return the declared response.
    macro_rules! operations {
        ($($operation:ident($request:pat) => $handler:expr,)+) => {
            match name {
                $(onebox_admin::$operation::NAME => {
                    let $request = fields_of(onebox_admin::$operation, call)?;
                    let response: <onebox_admin::$operation as Operation>::Response = $handler;
                    Ok(json!(response))
                })+
                _ => Err(Refusal::platform(Code::Unimplemented, format!("{name} has no handler"))),
            }
        };
    }
    operations! {
        GetCluster(_) => api.cluster(call).await,
        GetHealth(_) => api.health().await?,
        ListStuckWork(list) => StuckWork { problems: api.stuck_work(&list.partitions) },
        GetTraffic(_) => api.traffic(call).await?,
        GetNodeTraffic(_) => Document { content: json!(api.own_traffic()) },
        GetOpenApi(_) => Document { content: onebox_admin::openapi() },
        // The task keeps its permit even if the caller disconnects.
        ChangeMember(change) => {
            let task = erased::spawn(Arc::clone(api).change_member(call.caller.clone(), change));
            task.await.map_err(internal)??
        },
        InjectFault(fault) => chaos::inject(api, &call.caller, &fault)?,

        ListVersions(_) => api.list_versions().await?,
        GetBundle(id) => api.bundle(&id.version).await?,
        ChangeVersion(change) => api.change_version(&call.caller, &change).await?,
        GetFillProgress(_) => fill_progress::list(&api.partitions).await?,
        ListModules(_) => api.list_modules().await?,
        ChangeModule(change) => api.change_functions(&call.caller, &change).await?,
        StartBatch(new) => {
            api.start_batch(call, &new).await?;
            api.poll_batch(call, &new.run, 0).await?
        },
        PollBatch(query) => api.poll_batch(call, &query.run, query.from).await?,

        GetSchema(_) => data::schema(api.schema()),
        ListRows(query) => api.read_tenant(call, query, rows::list).await?,
        CountRows(query) => api.read_tenant(call, query, rows::count).await?,
        ListDuplicates(query) => api.read_tenant(call, query, duplicates::list).await?,
        SearchEvents(query) => api.event_history(&call.tenant, query).await?,
        GetLoggedRequest(id) => api.logged_request(&call.tenant, &id).await?,
        GetTracedRequest(id) => api.traced_request(&id.trace).await?,
        StartRecording(_) => api.start_recording()?,
        ListChanges(query) => api.read_tenant(call, query, data::changes).await?,
        ExportPerson(query) => api.person_data(call, query).await?,
        ListSqlTables(_) => api.sql_tables()?,
        CancelSql(run) => api.sql.cancel(&run.cancel),

        ListRepairs(query) => api.list_repairs(&call.tenant, query).await?,
        RunRepair(new) => api.run_repair(call, new).await?,

        GetMove(query) => moves::status(&api.partitions, &query.tenant).await?,
        ChangeMove(change) => moves::change(&api.partitions, &call.caller, change).await?,
        ListTimers(query) => api.read_tenant(call, query, data::timers).await?,
        ListRuns(query) => api.read_tenant(call, query, workflows::list).await?,
        GetRun(id) => api.read_tenant(call, id.run, workflows::show).await?,
    }
}
