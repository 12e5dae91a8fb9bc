//go:build integration && linux

package sql

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// payments is a topic of JSON records, and the right answer to countQuery.
type payments struct {
	*bench
	random  *rand.Rand
	records int
	failed  map[string]int // by merchant
}

const countQuery = "SELECT merchant, COUNT(*) AS n FROM payments WHERE status = 'failed' GROUP BY merchant ORDER BY merchant"

func (b *bench) command(args ...string) *exec.Cmd {
	return exec.CommandContext(b.Context(), *gregor, append(args, "-b", b.node.Address)...)
}

func (b *bench) createPayments() *payments {
	b.measure(b.command("topic", "create", "payments", "-p", strconv.Itoa(*partitions)))
	return &payments{bench: b, random: rand.New(rand.NewPCG(1, 2)), failed: map[string]int{}}
}

// growTo produces the missing records in another process, so that this one stays small. See usage.peakMB.
func (p *payments) growTo(records int) {
	lines, pipe := io.Pipe()
	defer lines.Close()
	go func() {
		out := bufio.NewWriter(pipe)
		for ; p.records < records; p.records++ {
			p.writeNext(out)
		}
		pipe.CloseWithError(out.Flush())
	}()
	produce := p.command("produce", "payments", "-z", *compression)
	produce.Stdin = lines
	p.measure(produce)
}

func (p *payments) writeNext(out io.Writer) {
	merchant, status := fmt.Sprintf("merchant-%05d", p.random.IntN(*groups)), "paid"
	if p.random.IntN(10) == 0 {
		status = "failed"
		p.failed[merchant]++
	}
	at := time.UnixMilli(1_800_000_000_000 + int64(p.records)).UTC().Format("2006-01-02T15:04:05.000Z")
	start := fmt.Sprintf(`{"id":%d,"created_at":"%s","account":"a-%d","merchant":"%s","amount":%d.%02d,"currency":"EUR","status":"%s","note":"`,
		p.records, at, p.random.IntN(1_000_000), merchant, p.random.IntN(1000), p.random.IntN(100), status)
	fmt.Fprintf(out, "%s%s\"}\n", start, strings.Repeat("x", max(*size-len(start)-len(`"}`), 0)))
}

// checkAnswer compares CSV with the counts of the records that were produced.
func (p *payments) checkAnswer(system, got string) {
	var want strings.Builder
	want.WriteString("merchant,n\n")
	for _, merchant := range slices.Sorted(maps.Keys(p.failed)) {
		fmt.Fprintf(&want, "%s,%d\n", merchant, p.failed[merchant])
	}
	if got = strings.ReplaceAll(got, "\r\n", "\n"); got != want.String() {
		p.Fatalf("%s answers\n%.300s\nwant\n%.300s", system, got, &want)
	}
}
