//! `txn`: reads a transaction from standard input, in the syntax of `etcdctl`.

use bytes::Bytes;
use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::{
    Compare, CompareResult, CompareTarget, Operand, Operation, RequestOp, TxnRequest,
};
use quorate_shell::Platform;

use super::error::{INVALID_INPUT, error};
use super::report::Report;
use super::{CommandLine, Context, go, kv, process};
use crate::failure::CliError;

pub(super) async fn run<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let [] = context.line.texts("txn command does not accept argument")?;
    let request = TxnRequest {
        compare: read_section(context, "compares:", parse_compare).await?,
        success: read_section(context, "success requests (get, put, del):", parse_request).await?,
        failure: read_section(context, "failure requests (get, put, del):", parse_request).await?,
    };
    let response = context.client.call(RpcRequest::Txn(request)).await?;
    context.printer.print(&Report::Txn(&response))
}

/// Parses lines up to an empty one. Input that ends earlier may be truncated, so it is refused.
async fn read_section<P, T>(
    context: &Context<'_, P>,
    prompt: &str,
    parse: fn(&[u8]) -> Result<T, CliError>,
) -> Result<Vec<T>, CliError> {
    if context.line.flags.is_set("interactive") {
        context.printer.line(prompt)?;
    }
    let mut items = Vec::new();
    loop {
        let line = process::read_line().await?;
        if !line.ends_with(b"\n") {
            let remedy = "nothing was sent; end each of the three sections with an empty line";
            return Err(error(INVALID_INPUT, "EOF").hint(remedy));
        }
        match line.trim_ascii() {
            [] => return Ok(items),
            line => items.push(parse(line)?),
        }
    }
}

/// Parses a line such as `mod("key") > "0"`.
fn parse_compare(line: &[u8]) -> Result<Compare, CliError> {
    let shown = String::from_utf8_lossy(line);
    let malformed = |detail: &str| {
        error(INVALID_INPUT, format!("malformed comparison: {shown}{detail}"))
            .hint("write it as value(\"KEY\") = \"TEXT\", with quotes also around a number")
    };
    let open = line.iter().position(|byte| *byte == b'(').ok_or_else(|| malformed(""))?;
    let target = String::from_utf8_lossy(line[..open].trim_ascii());
    let (key, rest) = go::unquote(line[open + 1..].trim_ascii()).ok_or_else(|| malformed(""))?;
    let rest = rest.trim_ascii().strip_prefix(b")").ok_or_else(|| malformed(""))?.trim_ascii();
    let (operator, rest) = rest.split_at(rest.iter().take_while(|it| b"=!<>".contains(it)).count());
    let operator = String::from_utf8_lossy(operator);
    let Some((value, [])) = go::unquote(rest.trim_ascii()) else {
        return Err(malformed(&format!("; got {target}({}) {operator} \"\"", go::quote(&key))));
    };
    let result = match &*operator {
        "=" => CompareResult::Equal,
        "!=" => CompareResult::NotEqual,
        "<" => CompareResult::Less,
        ">" => CompareResult::Greater,
        _ => return Err(malformed(" (the operator must be =, !=, < or >)")),
    };
    let number = |radix| {
        go::parse_i64(&String::from_utf8_lossy(&value), radix)
            .map_err(|_| error(INVALID_INPUT, format!("invalid txn compare request: {shown}")))
    };
    let (target, operand) = match &*target {
        "ver" | "version" => (CompareTarget::Version, Operand::Version(number(10)?)),
        "c" | "create" => (CompareTarget::Create, Operand::CreateRevision(number(10)?)),
        "m" | "mod" => (CompareTarget::Mod, Operand::ModRevision(number(10)?)),
        "lease" => (CompareTarget::Lease, Operand::Lease(number(16)?)),
        "val" | "value" => (CompareTarget::Value, Operand::Value(value.into())),
        _ => return Err(malformed(&format!(" (unknown target {target})"))),
    };
    Ok(Compare {
        result: result.into(),
        target: target.into(),
        key: key.into(),
        target_union: Some(operand),
        range_end: Bytes::new(),
    })
}

/// Parses a `put`, `get` or `del` with its flags.
fn parse_request(line: &[u8]) -> Result<RequestOp, CliError> {
    let shown = String::from_utf8_lossy(line);
    let invalid = || error(INVALID_INPUT, format!("invalid txn request: {shown}"));
    let words = split_words(line).ok_or_else(|| invalid().hint("a quoted word is malformed"))?;
    if words.len() < 2 {
        return Err(error(INVALID_INPUT, format!("invalid txn compare request: {shown}")));
    }
    let parsed = CommandLine::parse(&words).ok().filter(|it| it.global.is_empty());
    let request = match parsed.as_ref().map(|parsed| (parsed, parsed.name())) {
        Some((parsed, name)) if name == "put" => Operation::Put(kv::put_request(parsed, None)?),
        Some((parsed, name)) if name == "get" => Operation::Range(kv::range_request(parsed)?),
        Some((parsed, name)) if name == "del" => {
            Operation::DeleteRange(kv::delete_request(parsed)?)
        }
        _ => return Err(invalid().hint("a request is put, get or del, with that command's flags")),
    };
    Ok(RequestOp { request: Some(request) })
}

/// Splits a line into words. Double quotes enclose a Go string, and single quotes literal text.
pub(super) fn split_words(line: &[u8]) -> Option<Vec<Bytes>> {
    let mut words = Vec::new();
    let mut text = line.trim_ascii();
    loop {
        let (word, rest) = match text {
            [] => return Some(words),
            [b'"', ..] => go::unquote(text)?,
            [b'\'', quoted @ ..] => {
                let end = quoted.iter().position(|byte| *byte == b'\'')?;
                (quoted[..end].to_vec(), &quoted[end + 1..])
            }
            _ => {
                let end = text.iter().position(u8::is_ascii_whitespace).unwrap_or(text.len());
                (text[..end].to_vec(), &text[end..])
            }
        };
        words.push(word.into());
        text = rest.trim_ascii();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn comparison_tolerates_blanks_and_takes_a_hexadecimal_lease() {
        let compare = parse_compare(br#"lease ( "a\")" )!="1f""#).unwrap();
        assert_eq!((&compare.key[..], compare.result()), (&b"a\")"[..], CompareResult::NotEqual));
        assert_eq!(compare.target_union, Some(Operand::Lease(31)));
    }

    #[test]
    fn ambiguous_lines_are_refused() {
        for line in [r#"mod("a") >= "1""#, r#"mod("a") = "1" and more"#, r#"mod(a) = "1""#] {
            assert_eq!(parse_compare(line.as_bytes()).unwrap_err().status, 3, "{line}");
        }
        for line in ["put a \"b", "put a 'b", "get a --endpoints b", "lease grant 5", "help put"] {
            assert_eq!(parse_request(line.as_bytes()).unwrap_err().status, 3, "{line}");
        }
    }

    proptest! {
        #[test]
        fn any_line_is_parsed_or_refused(
            line in r#"(put |get |del |mod\(|value\(")([-"'`\\()=<!w é01xu]|--rev|--prefix){0,14}"#,
        ) {
            let errors = [parse_compare(line.as_bytes()).err(), parse_request(line.as_bytes()).err()];
            prop_assert!(errors.iter().flatten().all(|error| error.text().starts_with("Error: ")));
            prop_assert!(errors.iter().any(Option::is_some));
        }
    }
}
