package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/test/bench/steady"
)

// report is everything that a run has measured. It is saved as JSON, and as Markdown.
type report struct {
	Date     time.Time `json:"date"`
	Commit   string    `json:"commit"`
	Machine  string    `json:"machine"`
	Versions string    `json:"versions"`
	Command  string    `json:"command"`
	Nodes    int       `json:"nodes"`
	Volumes  string    `json:"volumes,omitempty"` // describes them; "" on the local disk
	VolumeFS string    `json:"volume_fs,omitempty"`
	Base     string    `json:"base"` // the system that the others are compared with
	Rows     []row     `json:"rows"`
}

// row contains the results of a workload.
type row struct {
	Workload string    `json:"workload"`
	Title    string    `json:"title,omitempty"`
	What     string    `json:"what"`
	Columns  []string  `json:"columns"`
	Main     []string  `json:"main"` // the columns of the summary and the chart
	Results  []*result `json:"results"`
	Disk     *result   `json:"disk,omitempty"` // the disk alone; nil unless the workload stores records as fast as it can
}

// result is what one system did in a workload.
type result struct {
	System       string        `json:"system"`
	WarmUp       steady.WarmUp `json:"warm_up"`
	BrokerWarmUp float64       `json:"broker_jvm_warm_up_s,omitempty"` // including the warm-ups of earlier workloads
	ClientWarmUp float64       `json:"client_jvm_warm_up_s,omitempty"` // likewise
	Turns        []figures     `json:"turns"`
	Again        []figures     `json:"turns_after_double_warm_up,omitempty"`
	Failure      string        `json:"failure,omitempty"`
}

// of returns a system's result, which is empty if the system did not take part.
func (r row) of(system string) *result {
	for _, result := range r.Results {
		if result.System == system {
			return result
		}
	}
	return &result{}
}

// disk returns the result of the disk alone, which is empty if the row has none.
func (r row) disk() *result {
	if r.Disk == nil {
		return &result{}
	}
	return r.Disk
}

// resultsWithDisk returns the systems' results, and then that of the disk alone if the row has one.
func (r row) resultsWithDisk() []*result {
	if r.Disk == nil {
		return r.Results
	}
	return append(slices.Clone(r.Results), r.Disk)
}

// cpuColumn returns the column with the brokers' CPU time, or "".
func (r row) cpuColumn() string {
	for _, column := range r.Columns {
		if strings.HasPrefix(column, "cpu_s") || strings.HasPrefix(column, "cpu_us") {
			return column
		}
	}
	return ""
}

// marks returns the reasons to distrust a column of these results.
func marks(column string, results ...*result) (found []string) {
	var noisy, capped, failed bool
	for _, r := range results {
		noisy, capped, failed = noisy || summarize(r.Turns, column).Noisy(), capped || r.WarmUp.Capped, failed || r.Failure != ""
	}
	if noisy {
		found = append(found, "noisy")
	}
	if capped {
		found = append(found, "not steady")
	}
	if failed {
		found = append(found, "failed")
	}
	return found
}

func newReport(c config) *report {
	versions := firstLine(c.gregor, "version")
	if c.base() == "kafka" {
		jars, _ := filepath.Glob(filepath.Join(c.tool("jars"), "kafka-server-[0-9]*.jar"))
		for _, jar := range jars {
			versions += "; Apache Kafka " + strings.TrimSuffix(strings.TrimPrefix(filepath.Base(jar), "kafka-server-"), ".jar")
		}
	}
	versions += "; " + firstLine("java", "--version") + "; " + runtime.Version()
	r := &report{Date: time.Now().UTC().Truncate(time.Second), Commit: firstLine("git", "describe", "--always", "--dirty", "--exclude=*"),
		Machine: describeMachine(c.scratch), Versions: versions, Command: c.command(), Nodes: c.nodes(), Base: c.base()}
	if c.onVolumes() {
		r.Volumes = describeVolumes(c)
		r.VolumeFS = c.volumeFS
	}
	return r
}

// command returns the command that repeats the run.
func (c config) command() string {
	text := "make bench"
	add := func(set bool, format string, value any) {
		if set {
			text += fmt.Sprintf(format, value)
		}
	}
	add(len(c.workloads) > 0, " WORKLOADS=%s", strings.Join(c.workloads, ","))
	add(len(c.systems) > 0, " SYSTEMS='%s'", strings.Join(c.systems, ";"))
	add(c.onVolumes(), " DISK=%s", c.disk)
	add(c.onVolumes(), " VOLUME_FS=%s", c.volumeFS)
	add(c.cluster > 0, " CLUSTER=%d", c.cluster)
	add(c.from != "", " FROM=%s", c.from)
	add(c.rounds != 3 || c.from != "" || c.checkWarmUp, " ROUNDS=%d", c.rounds)
	add(c.scale != 1, " SCALE=%g", c.scale)
	add(c.warmUp != 1, " WARMUP=%g", c.warmUp)
	add(c.checkWarmUp, " WARMUP_CHECK=%d", 1)
	return text
}

// path returns the path of the report's files, without the extension.
func (r *report) path(dir string) string {
	name := r.Date.Format("2006-01-02-150405") + "-" + r.Commit
	if r.Nodes > 1 {
		name += fmt.Sprintf("-cluster-%d", r.Nodes)
	}
	if r.Volumes != "" {
		name += "-volume"
	}
	return filepath.Join(dir, name)
}

func (r *report) save(dir string) error {
	text, err := json.MarshalIndent(r, "", " ")
	if err := errors.Join(err, os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(r.path(dir)+".json", text, 0o644), os.WriteFile(r.path(dir)+".md", []byte(r.markdown()), 0o644))
}

func readReport(path string) (*report, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var r report
	if err := json.Unmarshal(text, &r); err != nil {
		return nil, fmt.Errorf("read %s: %w; use a .json file that make bench wrote", path, err)
	}
	return &r, nil
}
