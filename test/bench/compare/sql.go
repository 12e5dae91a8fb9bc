package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/test/bench/sql/sqlreport"
)

const (
	sqlMark      = "<!-- make bench-chart: continuous queries -->\n"
	sqlChartName = "continuous-queries.svg"
)

// publishSQL draws reports of "make bench-sql" into a chart in the directory of images, and rewrites their table on the page.
func publishSQL(images, page string, files []string) error {
	r, err := sqlreport.Read(files)
	if err != nil {
		return err
	}
	if page != "" {
		if err := writeParts(page, map[string]string{sqlMark: sqlTable(r)}); err != nil {
			return err
		}
	}
	return writeSQLChart(filepath.Join(images, sqlChartName), r)
}

type sqlGroup struct {
	name string
	sqlreport.Overall
}

// sqlGroups returns those that have rows in the report.
func sqlGroups(r *sqlreport.Report) []sqlGroup {
	all := []sqlGroup{{"Nexmark", r.Nexmark()}, {"Sequences", r.Sequences()}}
	return slices.DeleteFunc(all, func(g sqlGroup) bool { return g.Queries == 0 })
}

func sqlTable(r *sqlreport.Report) string {
	var text strings.Builder
	tableHead(&text, "query", "thousand records/s: Gregor", "Flink", "by the clock", "CPU µs per record: Gregor", "Flink", "by CPU time",
		"peak memory in MB: Gregor", "Flink", "ratio")
	for _, row := range r.Rows {
		ours, theirs := row.Gregor, row.Flink
		fmt.Fprintf(&text, "| %s | %.0f | %.0f | %.2f | %.1f | %.1f | %.2f%s | %.0f | %.0f | %.2f |\n", row.Name,
			ours.Rate.Median/1000, theirs.Rate.Median/1000, row.Rate(),
			ours.TotalCPU.Median, theirs.TotalCPU.Median, row.Throughput(), strings.ReplaceAll(sqlSigns(row), "*", `\*`),
			ours.PeakMB, theirs.PeakMB, row.Memory())
	}
	for _, g := range sqlGroups(r) {
		fmt.Fprintf(&text, "| **%s: geometric means, and median of memory** | | | **%.2f** | | | **%.2f** | | | **%.2f** |\n",
			g.name, g.Rate, g.Throughput, g.Memory)
	}
	fmt.Fprintf(&text, "\n![Gregor's figures as ratios to a warm Flink's](images/%s)\n", sqlChartName)
	return text.String()
}

func sqlSigns(row sqlreport.Row) (signs string) {
	if row.Gregor.TotalCPU.Noisy() || row.Flink.TotalCPU.Noisy() {
		signs += " " + noisySign
	}
	if row.WarmUp.Capped {
		signs += " " + doubtSign
	}
	return signs
}

func writeSQLChart(path string, r *sqlreport.Report) error {
	const cpu, clock, memory, width = 270, 525, 780, 1030 // left edges, and the right one
	c := &chart{y: lineHeight}
	c.text(cpu, "head", "Records per CPU second")
	c.text(clock, "head", "Records per second")
	c.text(memory, "head", "Times less memory")
	c.ticks(cpu, clock, memory)
	line := func(class, name, signs string, throughput, rate, memoryRatio float64) {
		c.y += lineHeight
		c.text(12, class, name+signs)
		c.plainBar(cpu, throughput)
		c.plainBar(clock, rate)
		c.plainBar(memory, 1/memoryRatio)
	}
	for _, row := range r.Rows {
		line("label", row.Name, sqlSigns(row), row.Throughput(), row.Rate(), row.Memory())
	}
	for _, g := range sqlGroups(r) {
		line("head", g.name, "", g.Throughput, g.Rate, g.Memory)
	}
	c.y += lineHeight
	c.text(12, "small", "Right of 1×, Gregor is ahead of Flink. CPU time includes the node's. "+
		noisySign+" is noisy. "+doubtSign+": Flink was not steady.")
	return c.save(path, "How many times better than Flink Gregor does in each query", width, c.y+lineHeight)
}

func (c *chart) plainBar(panel, ratio float64) {
	c.rectangle(panel, ratio)
	c.text(panel+panelWidth+12, "label", fmt.Sprintf("%.2f×", ratio))
}
