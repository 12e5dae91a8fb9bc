package query

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/sql/scan"
)

// statusLine shows a query's progress on standard error. A terminal gets one line that changes, and a log gets a line now and then.
type statusLine struct {
	progress scan.Progress
	rebuild  atomic.Pointer[host.RebuildStatus]

	mu                  sync.Mutex
	out                 io.Writer
	isTerminal, isDrawn bool
	isMidLine           bool // standard output is on the terminal too, and has not ended its line
}

func newStatusLine(out io.Writer) *statusLine {
	return &statusLine{out: out, isTerminal: command.IsTerminal(out)}
}

// show draws the line until the result is called.
func (s *statusLine) show() (end func()) {
	interval := time.Minute
	if s.isTerminal {
		interval = time.Second / 3
	}
	ticker, ended := time.NewTicker(interval), make(chan struct{})
	var drawing sync.WaitGroup
	drawing.Go(func() {
		for {
			select {
			case <-ticker.C:
				s.draw()
			case <-ended:
				return
			}
		}
	})
	return func() {
		ticker.Stop()
		close(ended)
		drawing.Wait()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.erase()
	}
}

func (s *statusLine) draw() {
	read, total := s.progress.Read.Load(), s.progress.Total.Load()
	text := "looking at the topics"
	if total > 0 {
		text = fmt.Sprintf("read %s of %s offsets (%d%%)", command.CountText(read), command.CountText(total), 100*read/total)
	}
	rebuild := s.rebuild.Load()
	if rebuild != nil {
		text = rebuild.String()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.isTerminal && !s.isMidLine:
		fmt.Fprint(s.out, "\r\033[K"+text)
		s.isDrawn = true
	case !s.isTerminal && (read < total || rebuild != nil):
		fmt.Fprintln(s.out, text)
	}
}

// The caller of erase holds s.mu.
func (s *statusLine) erase() {
	if s.isDrawn {
		fmt.Fprint(s.out, "\r\033[K")
		s.isDrawn = false
	}
}

func (s *statusLine) notice(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.erase()
	fmt.Fprintln(s.out, printable(text))
}

// stdout keeps the status line out of a result on the same terminal.
type stdout struct {
	status *statusLine
	out    io.Writer
}

func (o stdout) Write(p []byte) (int, error) {
	if o.status.isTerminal && len(p) > 0 && command.IsTerminal(o.out) {
		o.status.mu.Lock()
		defer o.status.mu.Unlock()
		o.status.erase()
		o.status.isMidLine = p[len(p)-1] != '\n'
		_, err := io.WriteString(o.out, command.PrintableLines(string(p)))
		return len(p), command.AsOutputError(err)
	}
	n, err := o.out.Write(p)
	return n, command.AsOutputError(err)
}
