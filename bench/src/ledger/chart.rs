//! Draws bar charts as SVG. Each panel has its own linear scale, which begins at zero.

use super::figures::Figures;
use super::report::number;

const MARGIN: usize = 28;
const PANEL_WIDTH: usize = 420;
const LABEL_WIDTH: usize = 88;
const BAR_WIDTH_MAX: f64 = 260.0;
const ROW_HEIGHT: usize = 24;
const STYLE: &str = "text{font:13px system-ui,sans-serif;fill:#1f2937}\
    .title{font-size:20px;font-weight:600}.heading{font-weight:600}\
    .unit{fill:#6b7280;font-size:12px}";

pub(super) struct Panel {
    pub(super) title: String,
    pub(super) unit: &'static str,
    pub(super) bars: Vec<Bar>,
}

pub(super) struct Bar {
    pub(super) label: String,
    pub(super) value: f64,
    pub(super) is_onebox: bool,
}

impl Panel {
    /// Creates a panel with one figure of each measurement of onebox.
    pub(super) fn of(
        title: &str,
        unit: &'static str,
        rows: &[(String, Figures)],
        figure: fn(&Figures) -> f64,
    ) -> Panel {
        let bars = rows.iter().map(|(label, row)| Bar {
            label: label.clone(),
            value: figure(row),
            is_onebox: true,
        });
        Panel { title: title.to_owned(), unit, bars: bars.collect() }
    }

    fn draw(&self, left: usize, top: usize) -> String {
        let Panel { title, unit, bars } = self;
        let mut svg = format!(
            "<g transform='translate({left} {top})'><text class='heading'>{title}</text>\n\
             <text class='unit' x='{PANEL_WIDTH}' text-anchor='end'>{unit}</text>\n\
             <path d='M0 8.5H{PANEL_WIDTH}' stroke='#e5e7eb'/>\n"
        );
        let largest = bars.iter().map(|bar| bar.value).fold(0.0, f64::max);
        for (row, Bar { label, value, is_onebox }) in bars.iter().enumerate() {
            let (y, width) = (31 + row * ROW_HEIGHT, (value / largest * BAR_WIDTH_MAX).max(0.0));
            let (color, value) = (if *is_onebox { "#2563eb" } else { "#aab4c3" }, number(*value));
            svg += &format!(
                "<g transform='translate({LABEL_WIDTH} {y})'>\
                 <text x='-{LABEL_WIDTH}'>{label}</text>\
                 <rect y='-13' width='{width:.1}' height='17' rx='2' fill='{color}'/>\
                 <text x='{width:.1}' dx='6'>{value}</text></g>\n"
            );
        }
        svg + "</g>\n"
    }
}

/// Draws the panels in two columns.
pub(super) fn draw(title: &str, panels: &[Panel]) -> String {
    let (mut body, mut height) = (String::new(), 100);
    for pair in panels.chunks(2) {
        for (column, panel) in pair.iter().enumerate() {
            body += &panel.draw(MARGIN + column * (PANEL_WIDTH + 2 * MARGIN), height);
        }
        height += (2 + pair.iter().map(|panel| panel.bars.len()).max().unwrap_or(0)) * ROW_HEIGHT;
    }
    let width = 2 * PANEL_WIDTH + 4 * MARGIN;
    format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{width}' viewBox='0 0 {width} {height}'>\n\
         <title>{title}</title><style>{STYLE}</style>\n\
         <rect width='100%' height='100%' rx='8' fill='#fff'/>\n\
         <text class='title' x='{MARGIN}' y='42'>{title}</text>\n\
         <text class='unit' x='{MARGIN}' y='63'>Ledger transfers, on disk before the response. \
         Each panel has its own scale.</text>\n{body}</svg>\n"
    )
}
