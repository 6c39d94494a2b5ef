//! Accepts only modules whose calls can be limited and reset, and adds code for both.
//!
//! The accepted instructions cannot change a table or a segment. The memory and the globals are
//! therefore the whole state of an instance. Added exports give access to the globals.
//!
//! wasmtime checks the fuel only at the beginning of functions and loops. A deep recursion could
//! therefore run the rest of each function unchecked, while it returns. An added empty loop checks
//! the fuel after each call.

use onebox_service::function::registry::check_size;
use wasm_encoder::{CodeSection, Encode, ExportKind, Instruction, RawSection};
use wasmtime::wasmparser::{
    BinaryReader, BinaryReaderError, FuncValidator, FunctionBody, ImportSectionReader, Operator,
    Parser, Payload, TypeRef, ValidPayload, Validator, ValidatorResources, WasmFeatures,
};

use crate::limits::{COMPLEXITY_MAX, FUNCTIONS_MAX, GLOBALS_MAX, PARAMETERS_MAX};

/// The beginning of the names of the added exports.
pub(crate) const GLOBAL_PREFIX: &str = "onebox.global.";
/// The subset "Lime1" of WebAssembly, which all compilers can emit, without multiple results.
const FEATURES: WasmFeatures = WasmFeatures::LIME1.difference(WasmFeatures::MULTI_VALUE);

/// Returns the module with the added code.
pub(crate) fn verify(code: &[u8]) -> Result<Vec<u8>, String> {
    check_size(code)?;
    if !code.starts_with(b"\0asm") {
        return Err("it is not a binary WebAssembly module".to_owned());
    }
    let Parts { bodies, globals } = read(code)?;
    let mut module = wasm_encoder::Module::new();
    for payload in Parser::new(0).parse_all(code) {
        let payload = payload.map_err(invalid)?;
        let Some((id, range)) = payload.as_section() else { continue };
        match payload {
            Payload::CodeSectionStart { .. } => module.section(&bodies),
            Payload::ExportSection(_) => {
                let data = &with_globals(&code[range], &globals).map_err(invalid)?;
                module.section(&RawSection { id, data })
            }
            _ => module.section(&RawSection { id, data: &code[range] }),
        };
    }
    Ok(module.finish())
}

#[derive(Default)]
struct Parts {
    /// The code of all functions, with the added loops.
    bodies: CodeSection,
    /// The indexes of the mutable globals.
    globals: Vec<u32>,
}

/// Validates a module, and checks its limits.
fn read(code: &[u8]) -> Result<Parts, String> {
    let (mut validator, mut parts) = (Validator::new_with_features(FEATURES), Parts::default());
    let (mut imports, mut complexity) = (0, 0);
    for payload in Parser::new(0).parse_all(code) {
        let payload = payload.map_err(invalid)?;
        match (validator.payload(&payload).map_err(invalid)?, payload) {
            (_, Payload::ImportSection(section)) => imports = check_imports(section)?,
            (_, Payload::TypeSection(section)) => {
                for function in section.into_iter_err_on_gc_types() {
                    let parameters = function.map_err(invalid)?.params().len() as u64;
                    check("parameters in a function", parameters, PARAMETERS_MAX.into())?;
                }
            }
            (ValidPayload::Func(function, body), _) => {
                let validator = function.into_validator(Default::default());
                let (body, added) = read_body(validator, &body, imports).map_err(invalid)?;
                parts.bodies.raw(&body);
                complexity += added;
            }
            (ValidPayload::End(types), _) => {
                let types = types.as_ref();
                check("functions", types.function_count().into(), FUNCTIONS_MAX.into())?;
                check("globals", types.global_count().into(), GLOBALS_MAX.into())?;
                let is_mutable = |index: &u32| types.global_at(*index).mutable;
                parts.globals.extend((0..types.global_count()).filter(is_mutable));
            }
            _ => {}
        }
    }
    check("blocks times variables in its functions", complexity, COMPLEXITY_MAX)?;
    Ok(parts)
}

/// Returns the number of imports.
fn check_imports(section: ImportSectionReader<'_>) -> Result<u32, String> {
    let mut count = 0;
    for import in section.into_imports() {
        let import = import.map_err(invalid)?;
        if import.module != "onebox" || !matches!(import.ty, TypeRef::Func(_)) {
            return Err(format!(
                "it imports {:?} from {:?}; a module can import only the functions in \
                 docs/reference/function-abi.md#imports",
                import.name, import.module
            ));
        }
        count += 1;
    }
    Ok(count)
}

/// Validates a function. Returns its code with the added loops, and its complexity.
fn read_body(
    mut validator: FuncValidator<ValidatorResources>,
    body: &FunctionBody<'_>,
    imports: u32,
) -> Result<(Vec<u8>, u64), BinaryReaderError> {
    validator.read_locals(&mut body.get_binary_reader())?;
    let mut operators = body.get_operators_reader()?;
    let (mut code, mut copied, mut blocks, mut operands) = (Vec::new(), 0, 1, 0);
    while !operators.eof() {
        let (operator, offset) = operators.read_with_offset()?;
        validator.op(offset, &operator)?;
        operands = operands.max(validator.operand_stack_height());
        // An import checks the fuel itself.
        let is_call = match operator {
            Operator::Call { function_index } => function_index >= imports,
            _ => matches!(operator, Operator::CallIndirect { .. }),
        };
        if is_call {
            let end = operators.original_position() - body.range().start;
            code.extend_from_slice(&body.as_bytes()[copied..end]);
            Instruction::Loop(wasm_encoder::BlockType::Empty).encode(&mut code);
            Instruction::End.encode(&mut code);
            copied = end;
        }
        blocks += blocks_of(&operator) + 3 * u64::from(is_call);
    }
    operators.finish()?;
    code.extend_from_slice(&body.as_bytes()[copied..]);
    Ok((code, blocks * (1 + u64::from(validator.len_locals() + operands))))
}

/// Returns about the number of basic blocks that Cranelift creates for an instruction.
fn blocks_of(operator: &Operator<'_>) -> u64 {
    match operator {
        Operator::BrTable { targets } => 1 + u64::from(targets.len()),
        Operator::Block { .. } | Operator::BrIf { .. } => 1,
        Operator::If { .. }
        | Operator::Loop { .. }
        | Operator::CallIndirect { .. }
        | Operator::MemoryGrow { .. }
        | Operator::MemoryCopy { .. }
        | Operator::MemoryFill { .. } => 3,
        _ => 0,
    }
}

/// Appends globals to the content of an export section.
fn with_globals(section: &[u8], globals: &[u32]) -> Result<Vec<u8>, BinaryReaderError> {
    let (mut reader, mut data) = (BinaryReader::new(section, 0), Vec::new());
    (reader.read_var_u32()? + globals.len() as u32).encode(&mut data);
    data.extend_from_slice(&section[reader.current_position()..]);
    for index in globals {
        format!("{GLOBAL_PREFIX}{index}").as_str().encode(&mut data);
        ExportKind::Global.encode(&mut data);
        index.encode(&mut data);
    }
    Ok(data)
}

fn check(what: &str, count: u64, max: u64) -> Result<(), String> {
    if count <= max { Ok(()) } else { Err(format!("it has {count} {what}; the limit is {max}")) }
}

fn invalid(error: BinaryReaderError) -> String {
    format!("{error}; see docs/reference/function-abi.md#modules")
}
