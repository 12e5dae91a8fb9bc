package main

import (
	"fmt"
	"html"
	"math"
	"os"
	"strings"

	"github.com/gregorhq/gregor/test/bench/steady"
)

// The chart has a line per main figure and three panels: the figure beside Kafka's, beside that of Kafka with fsync, and the
// work per second of CPU time. Bars start at Kafka's value. The scale is logarithmic, so that a loss looks as large as the
// same gain.
const (
	chartWidth, lineHeight            = 1240, 24
	figurePanel, fsyncPanel, cpuPanel = 470, 725, 980 // left edges
	panelWidth                        = 175
	lowest, highest                   = 0.25, 8.0 // bars end here; their labels give the true value
)

// The chart has its own background, because a page's theme can differ from that of the reader's system.
const chartStyle = `<style>
svg{font:13px system-ui,sans-serif;--back:#fff;--text:#1f2328;--grid:#d1d9e0;--ahead:#54aeff;--behind:#fb8f44}
@media(prefers-color-scheme:dark){svg{--back:#0d1117;--text:#e6edf3;--grid:#3d444d;--ahead:#1f6feb;--behind:#bc4c00}}
text{fill:var(--text,#1f2328)}.head{font-weight:600}.small{font-size:11px}.back{fill:var(--back,#fff)}
.grid{stroke:var(--grid,#d1d9e0)}.mark{stroke:var(--text,#1f2328);fill:none}
.ahead{fill:var(--ahead,#54aeff)}.behind{fill:var(--behind,#fb8f44)}
</style>`

type chart struct {
	strings.Builder
	y int // the middle of the current line
}

// writeChart draws comparisons into an SVG file, with a heading for each setting.
func writeChart(path string, lines []comparison) error {
	c := &chart{}
	for i, line := range lines {
		if i == 0 || line.setting != lines[i-1].setting {
			c.heading(line.setting)
		}
		c.line(line)
	}
	c.y += lineHeight
	c.text(12, "small", "Right of 1×, Gregor is ahead. Bars are ratios of medians, and lines span the rounds. "+
		noisySign+" is noisy. "+doubtSign+" was not steady, stalled or failed.")
	return c.save(path, "How many times better Gregor does in each workload", chartWidth, c.y+lineHeight)
}

func (c *chart) save(path, title string, width, height int) error {
	return os.WriteFile(path, fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" role="img">`+
		"\n<title>%s</title>\n%s\n"+`<rect class="back" width="100%%" height="100%%" rx="6"/>`+"\n%s</svg>\n",
		width, height, title, chartStyle, c.String()), 0o644)
}

var figureNames = map[string]string{"start_s": "start time", "idle_mb": "idle memory", "peak_mb": "peak memory",
	"p50_ms": "p50", "p99_ms": "p99"}

func (c *chart) heading(setting string) {
	c.y += lineHeight * 3 / 2
	c.text(12, "head", setting)
	c.text(figurePanel, "head", "Times better than Kafka")
	c.text(fsyncPanel, "head", "Than Kafka with fsync")
	c.text(cpuPanel, "head", "Than Kafka, per CPU second")
	c.ticks(figurePanel, fsyncPanel, cpuPanel)
}

func (c *chart) ticks(panels ...float64) {
	c.y += lineHeight
	for tick := lowest; tick <= highest; tick *= 2 {
		for _, panel := range panels {
			c.text(position(panel, tick)-8, "small", fmt.Sprintf("%g×", tick))
		}
	}
}

func (c *chart) line(line comparison) {
	title := line.title()
	if figure := figureNames[line.column]; figure != "" {
		title += ": " + figure
	}
	c.y += lineHeight
	c.text(12, "label", title)
	c.bar(figurePanel, line.column, line.own, line.other)
	c.bar(fsyncPanel, line.column, line.own, line.fsync)
	c.bar(cpuPanel, line.cpuColumn(), line.own, line.other)
}

func position(panel, ratio float64) float64 {
	return panel + panelWidth*math.Log(min(max(ratio, lowest), highest)/lowest)/math.Log(highest/lowest)
}

// better returns how many times better a is than b.
func better(a, b *result, column string) steady.Summary {
	if !isRate(column) {
		a, b = b, a
	}
	return ratio(a.Turns, b.Turns, column)
}

func (c *chart) bar(panel float64, column string, own, base *result) {
	s := better(own, base, column)
	if s.Rounds == 0 {
		return
	}
	c.rectangle(panel, s.Median)
	fmt.Fprintf(c, `<path class="mark" d="M%.1f %dv6m0-3H%.1fm0-3v6"/>`, position(panel, s.Min), c.y-3, position(panel, s.Max))
	label := fmt.Sprintf("%.2f×", s.Median)
	if s.Median >= 10 {
		label = fmt.Sprintf("%.0f×", s.Median)
	}
	label += signs(column, own, base)
	c.text(panel+panelWidth+12, "label", label)
}

// rectangle draws the grid of a line, and a bar from 1 to a ratio.
func (c *chart) rectangle(panel, ratio float64) {
	for tick := lowest; tick <= highest; tick *= 2 {
		class := "grid"
		if tick == 1 {
			class = "mark"
		}
		fmt.Fprintf(c, `<path class="%s" d="M%.0f %dv%d"/>`, class, position(panel, tick), c.y-lineHeight/2, lineHeight)
	}
	class, from, to := "ahead", position(panel, 1), position(panel, ratio)
	if ratio < 1 {
		class, from, to = "behind", to, from
	}
	fmt.Fprintf(c, `<rect class="%s" x="%.1f" y="%d" width="%.1f" height="14"/>`, class, from, c.y-7, to-from)
}

func (c *chart) text(x float64, class, text string) {
	fmt.Fprintf(c, `<text class="%s" x="%.0f" y="%d">%s</text>`+"\n", class, x, c.y+4, html.EscapeString(text))
}
