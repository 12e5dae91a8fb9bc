//go:build integration && linux

package sql

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/bench/steady"
)

// usage is what a pipeline of commands has cost, from its start to its exit.
type usage struct {
	seconds, cpuSeconds, nodeSeconds float64
	// peakMB is the sum of each command's peak resident memory. Linux starts a child's peak at that of its parent.
	peakMB float64
}

// measure runs commands as a pipeline, and returns the output of the last one.
func (b *bench) measure(pipeline ...*exec.Cmd) (output string, u usage) {
	var out strings.Builder
	var ends []*os.File
	pipeline[len(pipeline)-1].Stdout = &out
	for i, c := range pipeline[1:] {
		reading, writing, err := os.Pipe()
		b.check(err)
		pipeline[i].Stdout, c.Stdin, ends = writing, reading, append(ends, reading, writing)
	}
	began, nodeBefore := time.Now(), cputime.Seconds(b.node.Process.PID())
	for _, c := range pipeline {
		c.Stderr = os.Stderr
		b.check(c.Start())
	}
	for _, end := range ends {
		b.check(end.Close())
	}
	for _, c := range pipeline {
		b.check(c.Wait())
		u.cpuSeconds += (c.ProcessState.UserTime() + c.ProcessState.SystemTime()).Seconds()
		u.peakMB += float64(c.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) * 1024 / 1e6
	}
	u.seconds, u.nodeSeconds = time.Since(began).Seconds(), cputime.Seconds(b.node.Process.PID())-nodeBefore
	return out.String(), u
}

// summary has the figures of several rounds.
type summary struct{ seconds, cpuSeconds, nodeSeconds, peakMB steady.Summary }

func summarize(all []usage) summary {
	var seconds, cpuSeconds, nodeSeconds, peakMB []float64
	for _, u := range all {
		seconds, cpuSeconds = append(seconds, u.seconds), append(cpuSeconds, u.cpuSeconds)
		nodeSeconds, peakMB = append(nodeSeconds, u.nodeSeconds), append(peakMB, u.peakMB)
	}
	return summary{steady.Summarize(seconds), steady.Summarize(cpuSeconds), steady.Summarize(nodeSeconds), steady.Summarize(peakMB)}
}
