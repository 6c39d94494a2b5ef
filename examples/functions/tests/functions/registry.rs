//! Pushes, rollbacks, and the limits of the registry.

use depot::*;
use onebox_service::Code;
use onebox_service::function::ModuleId;
use onebox_service::function::registry::{
    self, FunctionCommand, MODULE_BYTES_MAX, MODULES_MAX, Verb,
};

use crate::examples::{QUEUE, SMALL_QUEUE};
use crate::replicas::Replicas;

fn capacity(replicas: &mut Replicas) -> Result<u64, Code> {
    let response = replicas.call::<Enqueue>(&EnqueueRequest::default());
    response.map(|response| response.capacity).map_err(|refusal| refusal.code)
}

#[test]
fn rollbacks_return_a_method_to_earlier_modules() {
    let mut replicas = Replicas::new(Depot);
    assert_eq!(capacity(&mut replicas), Err(Code::Unimplemented));
    let large = replicas.push(QUEUE).unwrap();
    assert_eq!(capacity(&mut replicas), Ok(1_000_000));
    let small = replicas.push(SMALL_QUEUE).unwrap();
    assert_eq!(capacity(&mut replicas), Ok(8));
    replicas.change(Verb::Deactivate, small);
    assert_eq!(capacity(&mut replicas), Ok(1_000_000));
    replicas.change(Verb::Deactivate, large);
    assert_eq!(capacity(&mut replicas), Err(Code::Unimplemented));
    replicas.change(Verb::Activate, small);
    assert_eq!(capacity(&mut replicas), Ok(8));
}

#[test]
fn a_late_activation_does_not_undo_a_rollback() {
    let mut replicas = Replicas::new(Depot);
    let id = replicas.push(QUEUE).unwrap();
    let late = FunctionCommand::change(Verb::Activate, id, 0);
    assert_eq!(replicas.command(&late), Ok(()), "a repetition succeeds");
    replicas.change(Verb::Deactivate, id);
    assert_eq!(replicas.command(&late).unwrap_err().code, Code::Aborted);
    assert_eq!(capacity(&mut replicas), Err(Code::Unimplemented));
}

#[test]
fn a_rollback_also_stops_an_activation_that_has_not_arrived() {
    let mut replicas = Replicas::new(Depot);
    replicas.command(&FunctionCommand::store("", Vec::new(), QUEUE.to_vec())).unwrap();
    replicas.change(Verb::Deactivate, ModuleId::of(QUEUE));
    let late = FunctionCommand::change(Verb::Activate, ModuleId::of(QUEUE), 0);
    assert_eq!(replicas.command(&late).unwrap_err().code, Code::Aborted);
}

#[test]
fn a_request_before_the_push_can_be_retried_with_its_idempotency_key() {
    let mut replicas = Replicas::new(Depot);
    replicas.key = Some("first".to_owned());
    assert_eq!(capacity(&mut replicas), Err(Code::Unimplemented));
    replicas.push(SMALL_QUEUE).unwrap();
    assert_eq!(capacity(&mut replicas), Ok(8));
}

#[test]
fn a_full_registry_keeps_the_target_of_a_rollback() {
    let mut replicas = Replicas::new(Depot);
    replicas.push(QUEUE).unwrap();
    let small = replicas.push(SMALL_QUEUE).unwrap();
    for number in 0..MODULES_MAX as u8 {
        replicas.command(&FunctionCommand::store("", Vec::new(), vec![number])).unwrap();
    }
    replicas.change(Verb::Deactivate, small);
    assert_eq!(capacity(&mut replicas), Ok(1_000_000));
}

#[test]
fn a_full_registry_keeps_the_modules_that_serve() {
    let mut replicas = Replicas::new(Depot);
    let store = |number: u8| FunctionCommand::store("", vec![format!("M{number}")], vec![number]);
    for number in 0..MODULES_MAX as u8 {
        replicas.command(&store(number)).unwrap();
        replicas.change(Verb::Activate, ModuleId::of(&[number]));
    }
    assert_eq!(replicas.command(&store(99)).unwrap_err().code, Code::ResourceExhausted);
    replicas.change(Verb::Deactivate, ModuleId::of(&[3]));
    replicas.command(&store(99)).unwrap();
    let is_stored =
        |number| !registry::code(replicas.state(), ModuleId::of(&[number])).unwrap().is_empty();
    assert_eq!([0, 3, 4, 99].map(is_stored), [true, false, true, true]);
    assert_eq!(replicas.registry().modules.len(), MODULES_MAX);
    let large = FunctionCommand::store("", Vec::new(), vec![0; MODULE_BYTES_MAX + 1]);
    assert_eq!(replicas.command(&large).unwrap_err().code, Code::InvalidArgument);
}

#[test]
fn parts_form_their_module_after_repetitions_and_an_interrupted_upload() {
    let (mut replicas, code) = (Replicas::new(Depot), b"abcdefghij");
    let parts =
        |code: &[u8], bytes| FunctionCommand::store("", Vec::new(), code.to_vec()).split(bytes);
    let stored =
        |replicas: &Replicas| registry::code(replicas.state(), ModuleId::of(code)).unwrap();
    let [ones, twos, threes] = [1, 2, 3].map(|bytes| parts(code, bytes));
    for part in ones[..9].iter().chain(&parts(b"other", 2)[..1]) {
        replicas.command(part).unwrap();
    }
    assert_eq!(replicas.command(&ones[9]).unwrap_err().code, Code::Aborted);
    for part in [&twos[0], &twos[1], &twos[0], &threes[1], &twos[3]] {
        replicas.command(part).unwrap();
        assert!(stored(&replicas).is_empty());
    }
    for part in [&twos[4], &twos[0]] {
        replicas.command(part).unwrap();
        assert_eq!((&*stored(&replicas), replicas.registry().upload), (&code[..], None));
    }
}
