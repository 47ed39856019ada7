//! Converts between Gregorian dates and days since January 1, 1970.
//!
//! The calculations start each year in March, so that a leap day is the last day of its year.

/// The number of days from March 1 of the year 0 to January 1, 1970.
const DAYS_BEFORE_1970: i64 = 719_468;
/// The calendar repeats after an era of 400 years.
const DAYS_PER_ERA: i64 = 146_097;

/// Returns the day number of a date. Months and days start at 1, and are not validated.
pub fn days_since_1970(year: i64, month: i64, day: i64) -> i64 {
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    year * 365 + leap_days + days_before_month(month) + day - 1 - DAYS_BEFORE_1970
}

/// Returns the date of a day number. This is the inverse of [`days_since_1970`].
pub fn year_month_day(days: i64) -> (i64, i64, i64) {
    let era = (days + DAYS_BEFORE_1970).div_euclid(DAYS_PER_ERA);
    let day_of_era = (days + DAYS_BEFORE_1970).rem_euclid(DAYS_PER_ERA);
    let year_of_era =
        (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let months_since_march = (5 * day_of_year + 2) / 153;
    let month = (months_since_march + 2) % 12 + 1;
    let year = era * 400 + year_of_era + i64::from(month <= 2);
    (year, month, day_of_year - days_before_month(months_since_march) + 1)
}

/// Returns the number of days from March 1 to the start of a month.
///
/// Starting in March, month lengths repeat in the pattern 31, 30, 31, 30, 31, which totals 153
/// days.
fn days_before_month(months_since_march: i64) -> i64 {
    (months_since_march * 153 + 2) / 5
}
