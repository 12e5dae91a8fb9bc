package child

import (
	"os"
	"strconv"
	"strings"
	"syscall"
)

// Crash is the error of a job that has brought down its process.
type Crash struct{ text string }

func (c *Crash) Error() string { return c.text }

// traceLines is how many lines of a Go program's last words are kept.
const traceLines = 60

// lastWords collects what the Go runtime prints when a program crashes: the reason, and the stack of the goroutine that
// was running.
type lastWords struct {
	lines    []string
	stack    bool   // the goroutine's stack has begun
	complete bool   // and ended
	job      uint64 // the goroutine's job; 0 if it has none
	high     bool   // the program last said that it uses much memory
}

func startsCrash(line string) bool {
	return strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") || strings.HasPrefix(line, overLimit)
}

// add takes a line of output, and reports whether the program is crashing.
func (w *lastWords) add(line string) bool {
	if w.lines == nil && !startsCrash(line) {
		w.high = line == memoryHigh || w.high && line != memoryLow
		return false
	}
	switch {
	case w.complete:
		return true
	case w.stack && line == "":
		w.complete = true
		return true
	case !w.stack && strings.HasPrefix(line, "goroutine "):
		w.stack = true
		if _, rest, ok := strings.Cut(line, `labels:{"`+jobLabel+`": "`); ok {
			number, _, _ := strings.Cut(rest, `"`)
			w.job, _ = strconv.ParseUint(number, 10, 64)
		}
	}
	if len(w.lines) < traceLines {
		w.lines = append(w.lines, line)
	}
	return true
}

// death is what is known about a process that has exited unasked.
type death struct {
	reason string // one line
	trace  string
	job    uint64 // the job that has caused it; 0 if that is not known
	// external is set if the process was killed from outside, with nothing to suggest that a job is to blame.
	external bool
}

// explain interprets a process's end. last is its last output.
func explain(state *os.ProcessState, words *lastWords, last string) death {
	if words.lines != nil {
		d := death{reason: words.lines[0], trace: strings.Join(words.lines[1:], "\n"), job: words.job}
		if strings.Contains(d.reason, "out of memory") || strings.Contains(d.reason, "cannot allocate") {
			d.job = 0 // the last goroutine to ask for memory need not be the one that has used it up
		}
		return d
	}
	d := death{reason: state.String(), trace: last}
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		d.external = true
		if words.high && status.Signal() == syscall.SIGKILL {
			d.reason = "killed while it used much memory, probably because the machine had none left"
			d.external = false
		}
	}
	return d
}

func (d death) crash() *Crash {
	return &Crash{strings.TrimSpace("the connector crashed its process: " + d.reason + "\n" + d.trace)}
}
