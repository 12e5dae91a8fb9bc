// Package sqlreport is the JSON report that "make bench-sql" writes about continuous queries, and that "make bench-chart" draws.
package sqlreport

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/gregorhq/gregor/test/bench/steady"
)

// Suffix ends the name of a report's file.
const Suffix = "-sql.json"

// Report has a row for each query.
type Report struct {
	Rows []Row `json:"rows"`
}

// Row compares the systems for one query.
type Row struct {
	Name       string        `json:"name"`
	IsNexmark  bool          `json:"nexmark"`
	IsSequence bool          `json:"sequence"`
	Gregor     Side          `json:"gregor"`
	Flink      Side          `json:"flink"`
	WarmUp     steady.WarmUp `json:"flink_warmup"`
}

// Side has one system's figures. CPU times are in microseconds per record.
type Side struct {
	Rate     steady.Summary `json:"records_per_s"`
	CPU      steady.Summary `json:"cpu_us"`
	NodeCPU  steady.Summary `json:"node_cpu_us"`
	TotalCPU steady.Summary `json:"total_cpu_us"`
	PeakMB   float64        `json:"peak_mb"`
}

// Throughput returns Gregor's records per second of CPU time, with the node's, as a multiple of Flink's.
func (r Row) Throughput() float64 { return r.Flink.TotalCPU.Median / r.Gregor.TotalCPU.Median }

// Rate returns Gregor's records per second on the clock, as a multiple of Flink's.
func (r Row) Rate() float64 { return r.Gregor.Rate.Median / r.Flink.Rate.Median }

// Memory returns Gregor's peak memory as a multiple of Flink's.
func (r Row) Memory() float64 { return r.Gregor.PeakMB / r.Flink.PeakMB }

// Overall has the geometric means of several rows' Throughput and Rate, and the median of their Memory.
type Overall struct {
	Queries                  int
	Throughput, Rate, Memory float64
}

// Nexmark sums up the rows of Nexmark's queries.
func (r *Report) Nexmark() Overall { return r.overall(func(row Row) bool { return row.IsNexmark }) }

// Sequences sums up the rows of the deduplication, the moving average and the pattern.
func (r *Report) Sequences() Overall { return r.overall(func(row Row) bool { return row.IsSequence }) }

func (r *Report) overall(counts func(Row) bool) Overall {
	var throughput, rate float64
	var memory []float64
	for _, row := range r.Rows {
		if counts(row) {
			throughput += math.Log(row.Throughput())
			rate += math.Log(row.Rate())
			memory = append(memory, row.Memory())
		}
	}
	n := float64(len(memory))
	return Overall{len(memory), math.Exp(throughput / n), math.Exp(rate / n), steady.Summarize(memory).Median}
}

// Save writes the report into a directory that exists, and prints the command that publishes it.
func (r *Report) Save(dir string) error {
	file, err := filepath.Abs(filepath.Join(dir, time.Now().UTC().Format("2006-01-02-1504")+Suffix))
	if err != nil {
		return err
	}
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	fmt.Printf("To put these figures on the performance page, run: make bench-chart REPORTS=%s\n", file)
	return os.WriteFile(file, text, 0o644)
}

// Read joins the rows of several reports.
func Read(files []string) (*Report, error) {
	all := &Report{}
	for _, file := range files {
		var r Report
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(text, &r); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		all.Rows = append(all.Rows, r.Rows...)
	}
	return all, nil
}
