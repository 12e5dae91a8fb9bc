package verify

import (
	"cmp"
	"context"
	"fmt"
	"slices"
)

// history is all that a round knows about one key. The entries of the copy come first.
type history struct {
	parts []entry // a topic's last row in each partition and spelling, or the rows of a table
	have  cells   // the copy's row, once all of its entries are in
	want  cells   // the table's row
	begun bool    // an entry that is not the copy's has come

	spelling   uint32 // that the key has now
	source     uint64 // see sourceHash
	rows       int    // of the table; a scan reads each once
	hasMatched bool   // the copy has an earlier row, but one from after the scan
}

// addFromTopic takes in a record. A key is in several partitions if their number, or the key's schema, has changed.
func (h *history) addFromTopic(e entry) {
	at := slices.IndexFunc(h.parts, func(p entry) bool { return p.partition == e.partition && p.spelling == e.spelling })
	if at < 0 {
		h.parts = append(h.parts, e)
		return
	}
	e.cells = h.parts[at].cells.apply(e.cells)
	h.parts[at] = e
}

func (h *history) begin() {
	if h.begun {
		return
	}
	h.begun = true
	slices.SortStableFunc(h.parts, func(a, b entry) int {
		if a.partition == b.partition {
			return cmp.Compare(a.offset, b.offset)
		}
		return cmp.Compare(a.time, b.time)
	})
	for _, p := range h.parts {
		h.have = h.have.apply(p.cells)
	}
}

func (h *history) addExpected(e entry) {
	h.want, h.source, h.spelling = h.want.apply(e.cells), e.source, e.spelling
	if e.origin == fromTable {
		h.rows++
	}
}

// isScattered reports whether a key's records are, or soon will be, in an order that readers cannot rely on. A reader takes
// partitions in any order, and compaction keeps the last record of each spelling. No further record can mend that.
func (h *history) isScattered(c *topicCopy) bool {
	if len(h.parts) == 0 {
		return false
	}
	home := h.parts[len(h.parts)-1]
	if h.want != nil {
		home = entry{partition: int32(h.spelling % c.partitions), spelling: h.spelling}
	}
	return slices.ContainsFunc(h.parts, func(p entry) bool {
		isElsewhere := p.partition != home.partition || c.compacted && p.spelling != home.spelling
		return isElsewhere && (h.want != nil || p.cells != nil)
	})
}

const scatteredReason = "the topic's partitions or the bytes of its keys have changed, so a new reader can end with a row's old version"

// verdict returns how the copy's row differs from the table's, and in which columns. The kind is empty if they are equal. If
// the copy lacks only values that it may once have had, incomplete is set.
func (h *history) verdict(c *compared) (kind Kind, columns []string, incomplete bool) {
	switch {
	case h.want == nil && h.have == nil:
		return "", nil, false
	case h.want == nil:
		return Extra, nil, false
	case h.have == nil:
		return Missing, nil, true
	}
	var unknown []string
	incomplete = true
	for i, want := range h.want {
		switch have := h.have[i]; {
		case want == unsent:
			unknown = append(unknown, c.columns[i])
		case have == want, have == absent && (want == null || want == c.defaults[i]):
		default:
			columns = append(columns, c.columns[i])
			incomplete = incomplete && have == unsent
		}
	}
	switch {
	case columns != nil:
		return Different, columns, incomplete
	case unknown != nil:
		return Undecided, unknown, false
	}
	return "", nil, false
}

// compare fills in the results, and notes what a repair has to write.
func (r *round) compare(ctx context.Context) error {
	r.isScattered, r.isTrimmed = false, r.topic.trimmed
	if err := r.compareCopy(ctx, &r.topic.compared, r.addToTopicHistory, r.judgeTopic); err != nil {
		return err
	}
	if r.table == nil {
		return nil
	}
	// Other sinks are asked only if that matters, because their databases may be slow or down.
	r.table.doubt = cmp.Or(r.table.doubt, r.topic.doubt)
	r.table.siblings = slices.Clone(r.topic.siblings)
	r.table.findDoubt = func() string { return r.doubtSinkTable(ctx, r.encoded) }
	return r.compareCopy(ctx, &r.table.compared, r.addToSinkHistory, r.judgeSink)
}

func (r *round) compareCopy(ctx context.Context, c *compared, add func(*history, entry), judge func(*history) (Kind, []string)) error {
	var h history
	var onlyInCopy strays
	defer onlyInCopy.entries.close()
	visit := func(value []byte) { add(&h, parseEntry(value)) }
	err := byKey(merge(c.found.sorted(), c.expected.sorted()), visit, func(k key) error {
		if h.rows > 1 {
			return fmt.Errorf("several rows have the key %s in the %s %s, so they cannot be compared", k, c.Kind, c.Name)
		}
		h.begin()
		kind, columns := judge(&h)
		if kind == Extra && c.doubt == "" && c.findDoubt != nil {
			c.doubt, c.findDoubt = c.findDoubt(), nil
		}
		isResent := kind != "" && h.want != nil && r.mayRepair
		if isResent {
			r.repair.resend(h.source)
		}
		if isResent || kind == Extra && r.mayRepair && c.doubt == "" {
			c.noteReplaced(k, h.parts)
		}
		h = history{parts: h.parts[:0]}
		switch kind {
		case "":
		case Extra:
			return cmp.Or(ctx.Err(), onlyInCopy.add(k))
		default:
			c.add(kind, k, columns)
		}
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	if c.replacesNulls && c.Different > 0 {
		c.note("NULL turns into a column's default on the way; set replace.null.with.default=false for the sink and for JSON " +
			"converters, and ignore.default.for.nullables=true for Avro")
	}
	return r.judgeStrays(ctx, c, &onlyInCopy)
}

func (r *round) addToTopicHistory(h *history, e entry) {
	if e.origin == fromCopy {
		if !r.topic.isTruncated(&e) {
			h.addFromTopic(e)
		}
		return
	}
	h.begin()
	h.addExpected(e)
	if e.origin == fromLater { // the topic was read before it, or compaction has since removed what it replaces
		h.have = h.have.apply(e.cells)
	}
}

func (r *round) judgeTopic(h *history) (Kind, []string) {
	c := r.topic
	if r.erased.note(h) {
		c.note(erasedNote)
		return "", nil
	}
	kind, columns, incomplete := h.verdict(&c.compared)
	isScattered := h.isScattered(c)
	if isScattered {
		r.isScattered = true
		c.note(scatteredReason + "; delete the topic, and repair it")
	}
	switch {
	case kind == "" && isScattered:
		h.want = nil // sending the row again would not help
		return Undecided, nil
	case kind == Undecided:
		c.note(unsentNote)
	case !incomplete || !c.trimmed:
	case r.table != nil:
		c.Expired++
		return "", nil
	default:
		c.note("the topic's first records have been deleted, so it proves nothing that a row is not there; compare a sink's table")
		return Undecided, columns
	}
	return kind, columns
}

const unsentNote = "the database did not send some values of rows that got a new key meanwhile; verify the table again"

func (r *round) addToSinkHistory(h *history, e entry) {
	if e.origin == fromCopy {
		if e.cells != nil && len(h.parts) < 2 {
			h.parts = append(h.parts, e)
		}
		return
	}
	h.begin()
	if e.origin == fromLater && !h.hasMatched {
		kind, _, _ := h.verdict(&r.table.compared)
		h.hasMatched = kind == ""
	}
	h.addExpected(e)
}

func (r *round) judgeSink(h *history) (Kind, []string) {
	c := r.table
	kind, columns, _ := h.verdict(&c.compared)
	switch {
	case h.want != nil && r.erased.sources[h.source]:
		return "", nil
	case len(h.parts) > 1 && h.want != nil:
		c.note("the table has several rows for some keys; remove them, and give it a primary key")
		return Different, columns
	case h.hasMatched:
		return "", nil
	case kind == Undecided:
		c.note(unsentNote)
	case kind == Different && slices.Contains(h.want, unwritable):
		c.note("the table lacks a column, or a column cannot hold some values as they are")
	}
	return kind, columns
}
