//! Answers requests for one page of a list, such as the list of all users. Nacos divides the lists of users, roles and
//! permissions into pages (`spec/auth.md` 6), and also the list of configurations.

use std::ops::Range;

use serde::Serialize;

use super::call::{Call, Step, missing};
use crate::error::{Error, Result};
use crate::wire::number;

/// One page of a list. Its JSON fields have the same order as in Nacos.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ListPage<T> {
    total_count: usize,
    page_number: usize,
    pages_available: usize,
    page_items: Vec<T>,
}

/// Answers with the page that the parameters `pageNo` and `pageSize` select. `list` returns the whole list, and is only
/// called if both parameters are valid. A page after the last one is empty.
pub(super) fn answer_page<T: Serialize>(call: &Call<'_>, list: impl FnOnce() -> Vec<T>) -> Result<Step> {
    let place = ListPage::<T>::place(number(call, "pageNo")?, number(call, "pageSize")?)?;
    answer_json(&ListPage::of(list().into_iter(), place))
}

impl<T> ListPage<T> {
    /// Checks the number and the size of a page.
    pub(super) fn place(page_number: i32, page_size: i32) -> Result<(usize, usize)> {
        let place = positive(page_number).zip(positive(page_size));
        place.ok_or_else(|| Error::Input("pageNo and pageSize must be greater than zero".into()))
    }

    /// Returns a page of a list of `total_count` items. `page_items` are those at the [`indexes`] of the page.
    pub(super) fn of_items(page_items: Vec<T>, total_count: usize, (page_number, page_size): (usize, usize)) -> Self {
        Self { total_count, page_number, pages_available: total_count.div_ceil(page_size), page_items }
    }

    pub(super) fn of(list: impl ExactSizeIterator<Item = T>, place: (usize, usize)) -> Self {
        let (total_count, wanted) = (list.len(), indexes(place));
        Self::of_items(list.skip(wanted.start).take(wanted.len()).collect(), total_count, place)
    }

    pub(super) fn items(&self) -> impl Iterator<Item = &T> {
        self.page_items.iter()
    }

    /// Returns the same page with other items.
    pub(super) fn try_map<U>(self, convert: impl FnMut(T) -> Result<U>) -> Result<ListPage<U>> {
        let Self { total_count, page_number, pages_available, page_items } = self;
        let page_items = page_items.into_iter().map(convert).collect::<Result<_>>()?;
        Ok(ListPage { total_count, page_number, pages_available, page_items })
    }
}

/// Returns the indexes of the items that belong on the page with this number and size.
pub(super) fn indexes((page_number, page_size): (usize, usize)) -> Range<usize> {
    (page_number - 1).saturating_mul(page_size)..page_number.saturating_mul(page_size)
}

fn number(call: &Call<'_>, name: &str) -> Result<i32> {
    let text = call.params.raw(name).ok_or_else(|| missing(name, "int"))?;
    let unreadable = || Error::Refused(format!("Failed to convert the value of '{name}' to 'int'"));
    number::integer(text.trim()).ok_or_else(unreadable)
}

fn positive(number: i32) -> Option<usize> {
    usize::try_from(number).ok().filter(|number| *number > 0)
}

/// Answers `value` as JSON.
pub(super) fn answer_json(value: &impl Serialize) -> Result<Step> {
    Step::json(serde_json::to_vec(value).map_err(|e| Error::Refused(e.to_string()))?)
}
