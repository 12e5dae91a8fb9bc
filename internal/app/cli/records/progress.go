package records

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
)

// progress shows a command's record count and throughput on standard error, if that is a terminal.
type progress struct {
	out       io.Writer
	shown     bool
	records   atomic.Int64
	bytes     atomic.Int64
	converted atomic.Int64 // how many of the records an export has written
	began     time.Time
	stop      chan struct{}
	stopped   sync.WaitGroup
}

func newProgress(out io.Writer) *progress {
	return &progress{out: out, shown: command.IsTerminal(out), stop: make(chan struct{})}
}

func (p *progress) start() {
	p.began = time.Now()
	if !p.shown {
		return
	}
	p.stopped.Go(func() {
		ticker := time.NewTicker(500 * time.Millisecond)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				line := p.line()
				if n := p.converted.Load(); n > 0 {
					line = fmt.Sprintf("writing row %s of %s", command.CountText(n), command.CountText(p.records.Load()))
				}
				fmt.Fprintf(p.out, "\r\033[K%s", line)
			case <-p.stop:
				fmt.Fprint(p.out, "\r\033[K")
				return
			}
		}
	})
}

func (p *progress) add(records, bytes int64) {
	p.records.Add(records)
	p.bytes.Add(bytes)
}

func (p *progress) line() string {
	seconds := max(time.Since(p.began).Seconds(), 0.001)
	records, bytes := p.records.Load(), p.bytes.Load()
	return fmt.Sprintf("%s records  %s  %s records/s  %s/s", command.CountText(records), bytesize.Format(bytes),
		command.CountText(int64(float64(records)/seconds)), bytesize.Format(int64(float64(bytes)/seconds)))
}

// end stops the display and erases it. It may be called more than once.
func (p *progress) end() {
	select {
	case <-p.stop:
	default:
		close(p.stop)
	}
	p.stopped.Wait()
}

// summary ends the display and prints the totals.
func (p *progress) summary(what string) {
	p.end()
	if p.shown {
		fmt.Fprintf(p.out, "%s %s\n", what, p.line())
	}
}
