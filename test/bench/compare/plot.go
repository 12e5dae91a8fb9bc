package main

import (
	"fmt"
	"math"
	"strings"
)

// The plot shows the p99 against the number of busy partitions. Both scales are logarithmic.
const (
	plotFile              = "partitions.svg"
	plotWidth, plotHeight = 720, 380
	plotLeft, plotRight   = 110, 660
	plotTop, plotBottom   = 70, 320
)

type plot struct {
	chart
	low, high float64 // the powers of ten at the bottom and the top
}

// busyP99 returns a system's p99 in milliseconds, or 0 if the report lacks it.
func (r *report) busyP99(system string, partitions int) float64 {
	for _, row := range r.Rows {
		if row.Workload == busyName(partitions) {
			return summarize(row.of(system).Turns, "p99_ms").Median
		}
	}
	return 0
}

// writePlot writes nothing unless the report has Gregor's p99 for two partition counts or more.
func writePlot(path string, r *report) error {
	p := &plot{low: math.Inf(1), high: math.Inf(-1)}
	points := map[string]int{}
	for _, system := range []string{"gregor", r.Base} {
		for _, partitions := range busyPartitions {
			if ms := r.busyP99(system, partitions); ms > 0 {
				power := math.Floor(math.Log10(ms))
				p.low, p.high = min(p.low, power), max(p.high, power+1)
				points[system]++
			}
		}
	}
	if points["gregor"] < 2 {
		return nil
	}
	const title = "p99 of a write at 20 MB/s on a cloud volume; less is better"
	p.y = lineHeight
	p.text(12, "head", title)
	p.axes()
	p.legend(plotRight-150, "ahead", "Gregor")
	p.series(r, "gregor", r.Base, "ahead")
	if points[r.Base] > 0 {
		p.legend(plotRight-60, "behind", strings.Replace(r.Base, "kafka", "warm Kafka", 1))
		p.series(r, r.Base, "gregor", "behind")
	}
	return p.save(path, title, plotWidth, plotHeight)
}

func plotX(partitions int) float64 {
	first, last := float64(busyPartitions[0]), float64(busyPartitions[len(busyPartitions)-1])
	return plotLeft + (plotRight-plotLeft)*math.Log(float64(partitions)/first)/math.Log(last/first)
}

func (p *plot) yOf(ms float64) int {
	return plotBottom - int((plotBottom-plotTop)*(math.Log10(ms)-p.low)/(p.high-p.low))
}

func (p *plot) axes() {
	for power := p.low; power <= p.high; power++ {
		ms := math.Pow(10, power)
		p.y = p.yOf(ms)
		fmt.Fprintf(p, `<path class="grid" d="M%d %dH%d"/>`, plotLeft-30, p.y, plotRight+30)
		p.text(12, "small", fmt.Sprintf("%g ms", ms))
	}
	p.y = plotBottom + lineHeight
	for _, partitions := range busyPartitions {
		p.text(plotX(partitions), "middle", fmt.Sprint(partitions))
	}
	p.y += lineHeight * 3 / 4
	p.text((plotLeft+plotRight)/2, "small middle", "busy partitions")
}

func (p *plot) legend(x float64, class, name string) {
	p.y = lineHeight
	p.dot(x, class)
	p.text(x+10, "label", name)
}

func (p *plot) dot(x float64, class string) {
	fmt.Fprintf(p, `<circle class="%s" cx="%.0f" cy="%d" r="5"/>`, class, x, p.y)
}

// series draws a system's line. Each label is on the side that faces away from the other system's point.
func (p *plot) series(r *report, system, other, class string) {
	var points []string
	for _, partitions := range busyPartitions {
		ms := r.busyP99(system, partitions)
		if ms <= 0 {
			continue
		}
		x := plotX(partitions)
		p.y = p.yOf(ms)
		p.dot(x, class)
		points = append(points, fmt.Sprintf("%.0f,%d", x, p.y))
		if ms < r.busyP99(other, partitions) {
			p.y += 14
		} else {
			p.y -= 14
		}
		p.text(x, "small middle", fmt.Sprintf("%.0f ms", ms))
	}
	fmt.Fprintf(p, `<polyline class="%s" points="%s"/>`+"\n", class, strings.Join(points, " "))
}
