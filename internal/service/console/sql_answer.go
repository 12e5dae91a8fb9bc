package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

const (
	// A page keeps its rows as objects, and a file only as text.
	pageRows, pageBytes = 10_000, 4 << 20
	fileRows, fileBytes = 1_000_000, 32 << 20
	// cellBytes is what a cell counts beside its text.
	cellBytes = 4
	// unsentBytes is how much of a result is sent without waiting for the next report of progress.
	unsentBytes = 64 << 10
	maxWarnings = 20
)

// resultCut ends a query whose result has reached the limit that it names.
type resultCut string

func (c resultCut) Error() string { return "the result has too many " + string(c) }

var errReaderGone = errors.New("the client has stopped reading")

// queryAnswer is the QueryOutput that streams to a client.
type queryAnswer struct {
	limits QueryLimits

	mu                    sync.Mutex
	stream                stream
	progress              func() (read, of int64)
	unsent                QueryLine
	text                  strings.Builder // of unsent
	rows, bytes, warnings int
	sentBytes             int
}

func newQueryAnswer(c *call, isFile bool) *queryAnswer {
	a := &queryAnswer{stream: stream{call: c, mediaType: ndjson}, progress: func() (_, _ int64) { return 0, 0 },
		limits: QueryLimits{Rows: pageRows, Bytes: pageBytes, Memory: queryMemory, Seconds: int(maxQueryTime.Seconds())}}
	if isFile {
		a.limits.Rows, a.limits.Bytes = fileRows, fileBytes
	}
	a.unsent.Limits = &a.limits
	return a
}

// during reports the progress while run runs. It ends run if the client has gone, or has lost its login.
func (a *queryAnswer) during(ctx context.Context, run func(context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	var reporter sync.WaitGroup
	defer reporter.Wait()
	defer stop(nil)
	reporter.Go(func() {
		for ticks := time.Tick(progressInterval); ctx.Err() == nil; {
			a.mu.Lock()
			err := a.flush()
			a.mu.Unlock()
			if err != nil {
				stop(err)
			}
			select {
			case <-ticks:
			case <-ctx.Done():
			}
		}
	})
	err := run(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// takeUnsent needs the lock.
func (a *queryAnswer) takeUnsent() QueryLine {
	line := a.unsent
	read, of := a.progress()
	line.Text, line.Progress = a.text.String(), &QueryProgress{Read: min(read, of), Of: of, Rows: a.rows}
	a.unsent, a.sentBytes = QueryLine{}, a.bytes
	a.text.Reset()
	return line
}

// flush needs the lock.
func (a *queryAnswer) flush() error {
	if err := a.stream.send(a.takeUnsent()); err != nil {
		return fmt.Errorf("%w: %w", errReaderGone, err)
	}
	return nil
}

// end sends what is left, with the field done or error of last. The query must have ended.
func (a *queryAnswer) end(last QueryLine) {
	line := a.takeUnsent()
	line.Done, line.Error = last.Done, last.Error
	if err := a.stream.send(line); errors.Is(err, errLoggedOut) {
		text, _ := json.Marshal(QueryLine{Error: errLoggedOut}) // cannot fail
		_, _ = a.stream.write(append(text, '\n'))
	}
}

func (a *queryAnswer) Watch(progress func() (read, of int64)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.progress = progress
}

func (a *queryAnswer) Warn(text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsent.Warnings = appendWarning(a.unsent.Warnings, a.warnings, text)
	a.warnings++
}

// appendWarning takes the number of earlier ones.
func appendWarning(all []string, earlier int, text string) []string {
	switch {
	case earlier < maxWarnings:
		return append(all, diagnose.Clip(text, maxMessage))
	case earlier == maxWarnings:
		return append(all, "further warnings are left out")
	}
	return all
}

func (a *queryAnswer) Propose(p QueryProposal) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsent.Proposal = &p
	return a.flush()
}

func (a *queryAnswer) Begin(columns []QueryColumn, header string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsent.Columns = columns
	a.text.WriteString(header)
	return a.flush()
}

func (a *queryAnswer) Row(cells []*string) error {
	size := cellBytes * len(cells)
	for _, cell := range cells {
		if cell != nil {
			size += len(*cell)
		}
	}
	return a.add(size, func() { a.unsent.Rows = append(a.unsent.Rows, cells) })
}

func (a *queryAnswer) Line(text string) error {
	if len(text) > pageBytes { // escaping can make it six times as long
		return resultCut("bytes")
	}
	return a.add(len(text), func() { a.text.WriteString(text) })
}

// add calls keep if the limits allow another row of that size.
func (a *queryAnswer) add(size int, keep func()) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.rows == a.limits.Rows:
		return resultCut("rows")
	case a.bytes+size > a.limits.Bytes:
		return resultCut("bytes")
	}
	keep()
	if a.rows, a.bytes = a.rows+1, a.bytes+size; a.bytes-a.sentBytes < unsentBytes {
		return nil
	}
	return a.flush()
}
