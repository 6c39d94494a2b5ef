//! Draws the answers in time against the offered load, as SVG. Both scales begin at zero.

const COLORS: [&str; 4] = ["#2563eb", "#dc2626", "#059669", "#d97706"];
const GOAL_PERCENT: f64 = 80.0;
const LEFT: f64 = 76.0;
const RIGHT: f64 = 620.0;
const TOP: f64 = 76.0;
const BOTTOM: f64 = 340.0;
const FRAME: &str = "<svg xmlns='http://www.w3.org/2000/svg' width='780' viewBox='0 0 780 404' \
    font-family='system-ui,sans-serif' font-size='13' fill='#1f2937'>\n\
    <title>Answers in time against offered load</title>\n\
    <rect width='100%' height='100%' rx='8' fill='#fff'/>\n\
    <text x='28' y='42' font-size='20' font-weight='600'>\
    Answers within a second, as a share of the peak</text>\n\
    <text x='348' y='386' text-anchor='middle'>Offered load, as a multiple of the peak</text>\n";

pub(crate) struct Curve {
    pub(crate) name: &'static str,
    pub(crate) points: Vec<Point>,
}

/// Both values are relative to the peak.
pub(crate) struct Point {
    pub(crate) offered_factor: f64,
    pub(crate) answered_percent: f64,
}

pub(crate) fn draw(curves: &[Curve]) -> String {
    let points = || curves.iter().flat_map(|curve| &curve.points);
    let factor_max = points().map(|point| point.offered_factor).fold(10.0, f64::max);
    let percent_max = points().map(|point| point.answered_percent).fold(120.0, f64::max);
    let x = |factor: f64| (LEFT + (RIGHT - LEFT) * factor / factor_max).round();
    let y = |percent: f64| (BOTTOM - (BOTTOM - TOP) * percent / percent_max).round();
    let mut svg = FRAME.to_owned();
    for percent in (0..=percent_max as u32).step_by(20) {
        svg += &format!(
            "<path d='M{LEFT} {y}H{RIGHT}' stroke='#e5e7eb'/>\
             <text x='{LEFT}' y='{y}' dx='-8' dy='4' text-anchor='end'>{percent} %</text>\n",
            y = y(percent.into()),
        );
    }
    for factor in 0..=factor_max as u32 {
        let x = x(factor.into());
        svg +=
            &format!("<text x='{x}' y='{BOTTOM}' dy='20' text-anchor='middle'>{factor}</text>\n");
    }
    svg += &format!(
        "<path d='M{LEFT} {y}H{RIGHT}' stroke='#6b7280' stroke-dasharray='4'/>\
         <text x='{RIGHT}' y='{y}' dx='8' dy='4'>{GOAL_PERCENT} %</text>\n",
        y = y(GOAL_PERCENT),
    );
    for (row, (Curve { name, points }, color)) in curves.iter().zip(COLORS).enumerate() {
        let mut line = String::new();
        for point in points {
            let x = x(point.offered_factor);
            let y = y(point.answered_percent);
            line += &format!("{x},{y} ");
            svg += &format!("<circle cx='{x}' cy='{y}' r='3.5' fill='{color}'/>");
        }
        svg += &format!(
            "\n<polyline points='{line}' fill='none' stroke='{color}' stroke-width='2'/>\
             <text x='{RIGHT}' y='{TOP}' dx='48' dy='{}' fill='{color}'>{name}</text>\n",
            20 * row,
        );
    }
    svg + "</svg>\n"
}
