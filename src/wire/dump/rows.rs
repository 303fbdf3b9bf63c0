//! Follows the statements that add, change and remove rows.
//!
//! Projects sometimes patch their dump with an `UPDATE` instead of writing it again, as pig-mesh/pig does. So `UPDATE`
//! and `DELETE` are followed in their plainest form: the condition compares columns with constants and joins them
//! with `AND`, and a new value is a constant or `REPLACE(column, 'old', 'new')`.

use data_encoding::HEXLOWER_PERMISSIVE;
use memchr::memmem;

use super::fault;
use super::tables::{Conflict, Layout, Row, Schema, Table, Value};
use super::tokens::{Token, Tokens, copied};
use crate::error::{Error, Result};

/// The words before a string that leave its bytes as they are.
const INTRODUCERS: [&str; 5] = ["_binary", "_utf8", "_utf8mb3", "_utf8mb4", "n"];

/// How many more bytes of rows may be made or visited. Without it, a small dump could ask for any amount of work,
/// because one `UPDATE` visits all rows and can multiply the length of each.
pub(super) struct Budget(usize);

impl Budget {
    pub(super) fn new(dump_size: usize) -> Self {
        Self(dump_size.saturating_mul(8).saturating_add(32 << 20))
    }

    fn spend(&mut self, bytes: usize, line: usize) -> Result<()> {
        let left = self.0.checked_sub(bytes);
        self.0 = left.unwrap_or(0);
        left.map(drop).ok_or_else(|| fault(line, "the statements are too much work; dump the loaded database instead"))
    }
}

/// What `UPDATE` does to a column.
enum Change {
    Set(Value),
    Replace { old: Vec<u8>, new: Vec<u8> },
}

pub(super) fn not_followed(line: usize, table: &str) -> Error {
    fault(line, &format!("nacre can't tell what this statement does to {table}; dump the loaded database instead"))
}

/// Follows `INSERT` or `REPLACE` from after the name of the table.
pub(super) fn insert(
    tokens: &mut Tokens<'_>,
    table: &mut Table,
    budget: &mut Budget,
    mut conflict: Conflict,
    line: usize,
) -> Result<()> {
    let name = table.schema.name;
    let require = |is_met: bool| if is_met { Ok(()) } else { Err(not_followed(line, name)) };
    let columns = column_list(tokens, table.schema);
    if tokens.eat(&["overriding"]) {
        require(tokens.eat(&["system"]) && tokens.eat(&["value"]))?;
    }
    require(tokens.eat(&["values", "value"]))?;
    let mut rows = Vec::new();
    loop {
        let line = tokens.line;
        require(tokens.eat_sign(b'('))?;
        let mut is_first = true;
        let values = std::iter::from_fn(|| {
            let has_more = std::mem::take(&mut is_first) || tokens.eat_sign(b',');
            has_more.then(|| (!tokens.eat(&["default"])).then(|| value(tokens)))
        });
        rows.push(row(table, columns.as_ref(), values, budget, line)?);
        require(tokens.eat_sign(b')'))?;
        if !tokens.eat_sign(b',') {
            break;
        }
    }
    // Any other action for a conflict is not followed, but it only matters if there is a conflict, which is refused.
    if tokens.eat(&["on"]) {
        skip_until(tokens, &["nothing"]);
        conflict = if tokens.eat(&["nothing"]) { Conflict::KeepOld } else { Conflict::Refuse };
    } else {
        require(tokens.is_at_end())?;
    }
    rows.into_iter().try_for_each(|row| table.insert(row, conflict))
}

/// Follows `COPY` from after the name of the table. It reads all lines of data, also after an error.
pub(super) fn copy(tokens: &mut Tokens<'_>, table: &mut Table, budget: &mut Budget, line: usize) -> Result<()> {
    let columns = column_list(tokens, table.schema);
    let is_plain = tokens.eat(&["from"]) && tokens.peek().is_any(&["stdin"]);
    let mut result = Ok(());
    let has_options = copy_data(tokens, |data, line| {
        let fields = data.split(|byte| *byte == b'\t');
        let values = fields.map(|field| Some(if field == b"\\N" { Value::Null } else { Value::Bytes(copied(field)) }));
        if result.is_ok() {
            result = row(table, columns.as_ref(), values, budget, line).and_then(|r| table.insert(r, Conflict::Refuse));
        }
    });
    if is_plain && !has_options { result } else { Err(not_followed(line, table.schema.name)) }
}

/// Hands each line of data of a `COPY` and its number to `each`. It returns whether the statement has options.
pub(super) fn copy_data(tokens: &mut Tokens<'_>, mut each: impl FnMut(&[u8], usize)) -> bool {
    skip_until(tokens, &["stdin"]);
    if !tokens.eat(&["stdin"]) {
        return false;
    }
    let has_options = !tokens.is_at_end();
    tokens.skip_statement();
    tokens.data_line();
    while let Some(data) = tokens.data_line().filter(|data| *data != b"\\.") {
        each(data, tokens.line);
    }
    has_options
}

/// Follows `UPDATE` from after the name of the table.
pub(super) fn update(tokens: &mut Tokens<'_>, table: &mut Table, budget: &mut Budget, line: usize) -> Result<()> {
    let changes = changes(tokens, table.schema).ok_or_else(|| not_followed(line, table.schema.name))?;
    if changes.is_empty() {
        return Ok(());
    }
    for number in chosen_rows(tokens, table, budget, line)? {
        let Some(mut row) = table.remove(number) else { continue };
        for (place, change) in &changes {
            budget.spend(row.size(), line)?;
            let value = match (change, row.values.get(*place)) {
                (Change::Set(value), _) => value.clone(),
                (Change::Replace { old, new }, Some(Value::Bytes(text))) if (1..=text.len()).contains(&old.len()) => {
                    budget.spend(memmem::find_iter(text, old).count().saturating_mul(new.len()), line)?;
                    Value::Bytes(replaced(text, old, new))
                }
                (Change::Replace { .. }, _) => continue,
            };
            row.set(Some(*place), value);
        }
        budget.spend(row.size(), line)?;
        table.put(number, row, Conflict::Refuse)?;
    }
    Ok(())
}

/// Follows `DELETE` from after the name of the table.
pub(super) fn delete(tokens: &mut Tokens<'_>, table: &mut Table, budget: &mut Budget, line: usize) -> Result<()> {
    if tokens.is_at_end() {
        table.clear();
    }
    for number in chosen_rows(tokens, table, budget, line)? {
        table.remove(number);
    }
    Ok(())
}

/// Skips to the next comma, closing bracket or one of `words` that is not in brackets.
pub(super) fn skip_until(tokens: &mut Tokens<'_>, words: &[&str]) {
    let mut depth = 0_usize;
    while !tokens.is_at_end() {
        match tokens.peek() {
            Token::Sign(b',' | b')') if depth == 0 => return,
            token if depth == 0 && token.is_any(words) => return,
            Token::Sign(b'(') => depth += 1,
            Token::Sign(b')') => depth -= 1,
            _ => {}
        }
        tokens.take();
    }
}

fn column_list(tokens: &mut Tokens<'_>, schema: &Schema) -> Option<Layout> {
    let mut layout = tokens.eat_sign(b'(').then(Vec::new)?;
    while let Some(name) = tokens.name() {
        layout.push(schema.place(&name));
        tokens.eat_sign(b',');
    }
    tokens.eat_sign(b')');
    Some(layout)
}

/// Makes a row of the values in the dump. `None` stands for the default of the column.
fn row(
    table: &Table,
    columns: Option<&Layout>,
    mut values: impl Iterator<Item = Option<Value>>,
    budget: &mut Budget,
    line: usize,
) -> Result<Row> {
    let name = table.schema.name;
    if columns.is_none() && table.is_reordered {
        return Err(fault(line, &format!("the columns of {name} were altered, so this row has to name them")));
    }
    budget.spend(table.defaults.size(), line)?;
    let mut row = Row { line, ..table.defaults.clone() };
    let (layout, optional) = match columns.or(table.layout.as_ref()) {
        Some(layout) => (layout, 0),
        None => (&table.schema.usual_layout(), table.schema.added_columns),
    };
    let (id, mut count) = (table.schema.place("id"), 0);
    for (place, value) in layout.iter().zip(values.by_ref()) {
        count += 1;
        // The id NULL or 0 asks MySQL for the next free one, as the default does.
        let is_next_id = |value: &Value| *place == id && (*value == Value::Null || *value == Value::Bytes(b"0".into()));
        if let Some(value) = value.filter(|value| !is_next_id(value)) {
            row.set(*place, value);
        }
    }
    count += values.count();
    if count > layout.len() || count + optional < layout.len() {
        return Err(fault(line, &format!("this row of {name} has {count} values for {} columns", layout.len())));
    }
    Ok(row)
}

/// Reads an expression. Its value is only known if it is a constant.
fn value(tokens: &mut Tokens<'_>) -> Value {
    let value = constant(tokens);
    if tokens.is_at_end() || matches!(tokens.peek(), Token::Sign(b',' | b')')) || tokens.peek().is_any(&["where"]) {
        return value;
    }
    skip_until(tokens, &["where"]);
    Value::Unknown
}

/// Reads a constant, or as much as looks like one.
fn constant(tokens: &mut Tokens<'_>) -> Value {
    tokens.eat(&INTRODUCERS);
    let is_hex = tokens.eat(&["x"]);
    let mut bytes = None;
    // Strings that follow each other are joined.
    while let Token::Text(text) = tokens.peek() {
        bytes.get_or_insert_with(Vec::new).extend_from_slice(text);
        tokens.take();
    }
    if is_hex {
        bytes = bytes.and_then(|digits| HEXLOWER_PERMISSIVE.decode(&digits).ok());
    } else if bytes.is_none() && tokens.eat(&["null"]) {
        return Value::Null;
    } else if let (None, &Token::Word(word)) = (&bytes, tokens.peek()) {
        bytes = match word {
            [b'0', b'x', digits @ ..] => HEXLOWER_PERMISSIVE.decode(digits).ok(),
            [b'0'] | [b'1'..=b'9', ..] if word.iter().all(u8::is_ascii_digit) => Some(word.to_vec()),
            _ => return Value::Unknown,
        };
        tokens.take();
    }
    if tokens.eat_sign(b':') && !(tokens.eat_sign(b':') && tokens.eat(&["text", "varchar"])) {
        return Value::Unknown;
    }
    bytes.map_or(Value::Unknown, Value::Bytes)
}

/// Reads the list after `SET`, and returns the changes of the columns that are kept.
fn changes(tokens: &mut Tokens<'_>, schema: &Schema) -> Option<Vec<(usize, Change)>> {
    tokens.eat(&["set"]).then_some(())?;
    let mut changes = Vec::new();
    loop {
        let column = tokens.name()?;
        tokens.eat_sign(b'=').then_some(())?;
        match schema.place(&column) {
            None => skip_until(tokens, &["where"]),
            Some(place) if tokens.eat(&["replace"]) => {
                let is_column = tokens.eat_sign(b'(') && !matches!(tokens.peek(), Token::Text(_));
                (is_column && tokens.name()? == column).then_some(())?;
                let mut argument = || tokens.eat_sign(b',').then(|| value(tokens));
                let (Value::Bytes(old), Value::Bytes(new)) = (argument()?, argument()?) else { return None };
                tokens.eat_sign(b')').then_some(())?;
                changes.push((place, Change::Replace { old, new }));
            }
            Some(place) => changes.push((place, Change::Set(Some(value(tokens)).filter(|v| *v != Value::Unknown)?))),
        }
        if !tokens.eat_sign(b',') {
            return Some(changes);
        }
    }
}

/// Reads the rest of a statement, and returns the places and values that its `WHERE` asks for.
fn conditions(tokens: &mut Tokens<'_>, schema: &Schema) -> Option<Vec<(usize, Vec<u8>)>> {
    let mut conditions = Vec::new();
    while tokens.eat(if conditions.is_empty() { &["where"] } else { &["and"] }) {
        let place = schema.place(&tokens.name()?)?;
        let Value::Bytes(wanted) = tokens.eat_sign(b'=').then(|| constant(tokens))? else { return None };
        conditions.push((place, wanted));
    }
    tokens.is_at_end().then_some(conditions)
}

/// Returns the numbers of the rows that the rest of the statement chooses.
fn chosen_rows(tokens: &mut Tokens<'_>, table: &Table, budget: &mut Budget, line: usize) -> Result<Vec<usize>> {
    let conditions = conditions(tokens, table.schema);
    let mut chosen = Vec::new();
    'rows: for (number, row) in table.rows() {
        // Set-up files often delete before they insert. Any condition will do for that, because there are no rows.
        let conditions = conditions.as_ref().ok_or_else(|| not_followed(line, table.schema.name))?;
        budget.spend(1, line)?;
        let mut is_certain = true;
        for (place, wanted) in conditions {
            budget.spend(1 + wanted.len() / 64, line)?;
            match row.values.get(*place) {
                Some(Value::Bytes(bytes)) if bytes == wanted => {}
                Some(Value::Unknown) => is_certain = false,
                _ => continue 'rows,
            }
        }
        if !is_certain {
            return Err(not_followed(line, table.schema.name));
        }
        chosen.push(number);
    }
    Ok(chosen)
}

fn replaced(text: &[u8], old: &[u8], new: &[u8]) -> Vec<u8> {
    let (mut result, mut from) = (Vec::new(), 0);
    for at in memmem::find_iter(text, old) {
        result.extend_from_slice(text.get(from..at).unwrap_or_default());
        result.extend_from_slice(new);
        from = at + old.len();
    }
    result.extend_from_slice(text.get(from..).unwrap_or_default());
    result
}
