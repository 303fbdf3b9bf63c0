//! Formats the tables of numbers that commands print.

use comfy_table::presets::NOTHING;
use comfy_table::{CellAlignment, LineStyle};

/// A table whose first column is text and whose other columns are numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Table {
    /// The names of the columns.
    pub head: Vec<String>,
    /// The rows of the table. Each row has the formatted text of its cells.
    pub rows: Vec<Vec<String>>,
}

impl Table {
    /// Creates an empty table with these columns.
    pub(crate) fn new(head: &[&str]) -> Self {
        Self { head: head.iter().map(|&name| name.to_owned()).collect(), rows: Vec::new() }
    }

    /// Adds a row.
    pub(crate) fn row(&mut self, cells: Vec<String>) {
        self.rows.push(cells);
    }

    /// Adds a column. Each value comes with the name of its row, which is used if the row doesn't exist yet.
    pub(crate) fn column(&mut self, head: String, values: impl IntoIterator<Item = (&'static str, String)>) {
        self.head.push(head);
        for (row, (name, value)) in values.into_iter().enumerate() {
            match self.rows.get_mut(row) {
                Some(cells) => cells.push(value),
                None => self.row(vec![name.into(), value]),
            }
        }
    }

    /// Removes the columns with these names.
    pub(crate) fn remove_columns(&mut self, names: &[&str]) {
        let stays: Vec<bool> = self.head.iter().map(|name| !names.contains(&name.as_str())).collect();
        for cells in [&mut self.head].into_iter().chain(&mut self.rows) {
            let mut stays = stays.iter();
            cells.retain(|_| stays.next() != Some(&false));
        }
    }

    /// Returns the table as text with aligned columns, for a terminal.
    pub(crate) fn text(&self) -> String {
        let mut table = comfy_table::Table::new();
        table
            .load_style(NOTHING.header_separator(LineStyle::none().fill('-')))
            .set_header(&self.head)
            .add_rows(&self.rows);
        for (index, column) in table.column_iter_mut().enumerate() {
            column.set_padding(if index == 0 { (0, 0) } else { (2, 0) });
            column.set_cell_alignment(if index == 0 { CellAlignment::Left } else { CellAlignment::Right });
        }
        table.trim_fmt() + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned() {
        let mut table = Table::new(&["what", "rate"]);
        table.row(vec!["é".into(), "1,000".into()]);
        table.row(vec!["longer".into(), "2".into()]);
        assert_eq!(table.text(), "what     rate\n-------------\né       1,000\nlonger      2\n");
    }
}
