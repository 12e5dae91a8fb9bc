package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// runner runs each topology several times, each time with a different "order". The input is split into parts, and an
// order says which side (Go or Java) processes each part. An order is a string with one letter per part, "g" for Go or
// "j" for Java. The results of all other orders are compared with those of the first one.
type runner struct {
	orders []string
	broker *broker
	java   *javaSide
	dir    string
	base   int64
}

// result is the outcome of running one topology in all orders.
type result struct {
	number      int
	spec        Spec
	err         error
	comparisons []*comparison // one for each order after the first, compared with the first
}

type results struct {
	orders []string
	rows   []result
}

func (r *runner) all(ctx context.Context) *results {
	var numbers []int
	for i := range *topologies + len(knownDifferences) {
		if *only == "" || slices.Contains(strings.Split(*only, ","), strconv.Itoa(i)) {
			numbers = append(numbers, i)
		}
	}
	t := &results{r.orders, make([]result, len(numbers))}
	var group sync.WaitGroup
	slots := make(chan struct{}, *together)
	for i, n := range numbers {
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			t.rows[i] = r.topology(ctx, n)
			fmt.Fprintln(os.Stderr, t.rows[i].line())
		})
	}
	group.Wait()
	return t
}

// topology runs one topology in all orders concurrently.
func (r *runner) topology(ctx context.Context, number int) result {
	result := result{number: number, spec: generate(*seed, number)}
	all := inputs(*seed, number, result.spec, r.base, *records)
	var known *knownDifference
	if number >= *topologies {
		known = &knownDifferences[number-*topologies]
		result.spec = known.spec()
		all, _ = known.records(r.base)
	}
	left, errs := make([]*contents, len(r.orders)), make([]error, len(r.orders))
	var group sync.WaitGroup
	for i := range r.orders {
		group.Go(func() { left[i], errs[i] = r.order(ctx, result, i, all) })
	}
	group.Wait()
	for i, order := range r.orders {
		if errs[i] != nil {
			result.err = fmt.Errorf("%s: %w", order, errs[i])
			return result
		}
	}
	for i, order := range r.orders[1:] {
		if known != nil {
			results := left[i+1].records[result.applicationID(i+1)+".out0"][0]
			result.comparisons = append(result.comparisons, known.confirm(order, results, r.base))
			continue
		}
		result.comparisons = append(result.comparisons, compare(result.spec, result.applicationID(i+1), result.applicationID(0), left[i+1], left[0]))
	}
	return result
}

// applicationID returns the ID of the application that runs the topology in the given order. All IDs have the same
// length, as compare requires.
func (r result) applicationID(order int) string { return fmt.Sprintf("t%03d-%d", r.number, order) }

// order runs a topology in one order, part by part.
func (r *runner) order(ctx context.Context, of result, number int, all [parts][]*kgo.Record) (*contents, error) {
	order := r.orders[number]
	a := application{id: of.applicationID(number), spec: of.spec, base: r.base, broker: r.broker.addr, dir: filepath.Join(r.dir, of.applicationID(number))}
	if err := r.broker.create(ctx, a.id, a.spec); err != nil {
		return nil, err
	}
	for i, letter := range order {
		// For one in every len(themes) topologies, the Java member remains in the group after the first part, as it
		// does by default. The Go side then has to wait until that member's session times out.
		a.staysInGroup = i == 0 && strings.HasPrefix(order, "jg") && of.number%len(themes) == 0
		if err := r.part(ctx, a, letter, all[i]); err != nil {
			return nil, fmt.Errorf("part %d: %w", i+1, err)
		}
	}
	return r.broker.read(ctx, a.id)
}

// part writes records to the input topics of an application, runs the application on one side until it has processed
// them, and then stops it.
func (r *runner) part(ctx context.Context, a application, letter rune, records []*kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, *within)
	defer cancel()
	if err := r.broker.send(ctx, a.id, records); err != nil {
		return err
	}
	var by side = goSide{}
	if letter == 'j' {
		by = r.java
	}
	if a.spec.Fresh {
		if err := os.RemoveAll(a.dir); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(a.dir, 0o755); err != nil {
		return err
	}
	p, err := by.run(a)
	if err != nil {
		return err
	}
	if err := r.broker.waitUntilDone(ctx, a.id, a.spec, p.alive); err != nil {
		_ = p.stop() // the first error is more useful
		return err
	}
	if err := p.stop(); err != nil || a.staysInGroup {
		return err
	}
	return r.broker.waitUntilEmpty(ctx, a.id)
}

func (t *results) equal() bool {
	return !slices.ContainsFunc(t.rows, func(r result) bool { return !r.equal() })
}

func (r result) equal() bool {
	for _, c := range r.comparisons {
		if len(c.differences) > 0 {
			return false
		}
	}
	return r.err == nil
}

// line returns a row of the table.
func (r result) line() string {
	line := fmt.Sprintf("| %d | %s | %d | %d |", r.number, r.spec.Name, len(r.spec.Nodes), r.spec.Partitions)
	if r.err != nil {
		return line + " failed | | | |"
	}
	line += fmt.Sprintf(" %d + %d |", r.comparisons[0].records, r.comparisons[0].last)
	for _, c := range r.comparisons {
		if len(c.differences) > 0 {
			line += fmt.Sprintf(" %d DIFFER |", len(c.differences))
		} else if r.number >= *topologies {
			line += " confirmed |"
		} else {
			line += " equal |"
		}
	}
	return line
}

func (t *results) print(w io.Writer) {
	fmt.Fprintf(w, "Package streams (g) and Kafka Streams (j), seed %d. Each topology is run in %d parts; the reference is %s.\n", *seed, parts, t.orders[0])
	fmt.Fprintf(w, "Records include those of internal topics and are compared byte for byte. The number after the + counts keys for which only the\n")
	fmt.Fprintf(w, "final value can be compared.\n\n")
	fmt.Fprintf(w, "| # | first operator | operators | partitions | records | %s |\n", strings.Join(t.orders[1:], " | "))
	fmt.Fprintf(w, "|--|--|--|--|--%s|\n", strings.Repeat("|--", len(t.orders)-1))
	good, total, last := 0, 0, 0
	for _, r := range t.rows {
		fmt.Fprintln(w, r.line())
		if r.equal() {
			good++
		}
		for _, c := range r.comparisons {
			total += c.records
			last += c.last
		}
	}
	fmt.Fprintf(w, "\n%d of %d topologies are equal, or differ as the batch model confirms (seed %d). In %d comparisons per topology, %d records matched byte for byte, and %d keys had the same final value.\n",
		good, len(t.rows), *seed, len(t.orders)-1, total, last)
	for _, r := range t.rows {
		r.details(w, t.orders)
	}
}

// details describes the differences, and how to reproduce them.
func (r result) details(w io.Writer, orders []string) {
	if r.equal() {
		return
	}
	fmt.Fprintf(w, "\n# %d: reproduce with SEED=%d ONLY=%d\n%s\n%s", r.number, *seed, r.number, r.spec.operators(), r.spec.Lines())
	if r.err != nil {
		fmt.Fprintln(w, "failed:", r.err)
	}
	for n, c := range r.comparisons {
		for i, d := range c.differences {
			if i == 6 {
				fmt.Fprintf(w, "%s: and %d more\n", orders[n+1], len(c.differences)-i)
				break
			}
			fmt.Fprintf(w, "%s: %s\n", orders[n+1], d)
		}
	}
}
