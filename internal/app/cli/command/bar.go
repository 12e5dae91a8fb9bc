package command

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
)

// Bar shows on a terminal how many of a known number of bytes are done.
type Bar struct {
	out   io.Writer
	shown time.Time
}

// NewBar returns a bar, which shows nothing unless out is a terminal.
func NewBar(out io.Writer) *Bar {
	if !IsTerminal(out) {
		out = io.Discard
	}
	return &Bar{out: out}
}

// Show draws the bar, at most five times a second.
func (b *Bar) Show(done, total int64) {
	const width = 30
	total = max(total, done, 1)
	b.Say(fmt.Sprintf("[%-*s] %s of %s", width, strings.Repeat("#", int(done*width/total)), bytesize.Format(done), bytesize.Format(total)))
}

// Say is like Show, but draws one line of text in place of the bar.
func (b *Bar) Say(text string) {
	if time.Since(b.shown) > time.Second/5 {
		b.shown = time.Now()
		fmt.Fprintf(b.out, "\r\033[K%.79s", Cell(text))
	}
}

// End erases the bar.
func (b *Bar) End() { fmt.Fprint(b.out, "\r\033[K") }
