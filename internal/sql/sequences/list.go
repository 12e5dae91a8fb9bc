package sequences

// A list grows and shrinks at its end, and shrinks at its start. Its items are numbered, and each page has a fixed range of numbers. The
// last page is part of the key's own entry, so a short list costs no further read or write. A large item has an entry of its own.
//
//	key list 0 page    → its items, each after its length; a large or removed one is empty
//	key list 1 number  → a large item

import (
	"encoding/binary"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
)

const pageItems, largeItem = 32, 2048

// The parts of a list in the store.
const (
	pagePart = iota
	largePart
	valuePart // for COUNT(DISTINCT)
)

// list has items that are not empty. If its entries are corrupt, it returns empty ones.
type list struct {
	store  blocks.Store
	key    []byte
	number byte

	first, end int64
	last       [][]byte // the page that the next item goes into
	// earlier is the page that was read last.
	earlier   [][]byte
	earlierAt int64
}

// load takes no reader for an empty list.
func (l *list) load(store blocks.Store, key []byte, number int, r *blocks.Reader) {
	*l = list{store: store, key: key, number: byte(number)}
	if r == nil {
		return
	}
	l.first, l.end = r.Number(), r.Number()
	l.last = readPage(r, l.end%pageItems)
}

func readPage(r *blocks.Reader, items int64) [][]byte {
	page := make([][]byte, max(items, 0), pageItems)
	for i := range page {
		page[i] = r.Text()
	}
	return page
}

func appendPage(b []byte, page [][]byte) []byte {
	for _, item := range page {
		b = blocks.AppendText(b, item)
	}
	return b
}

func (l *list) append(b []byte) []byte {
	return appendPage(binary.AppendVarint(binary.AppendVarint(b, l.first), l.end), l.last)
}

func (l *list) len() int64 { return l.end - l.first }

func (l *list) nameOf(part byte, number int64) []byte {
	return binary.BigEndian.AppendUint64(append(slices.Clip(l.key), l.number, part), uint64(number))
}

func (l *list) page(number int64) [][]byte {
	if number == l.end/pageItems {
		return l.last
	}
	if l.earlier == nil || l.earlierAt != number {
		stored, _ := l.store.Get(l.nameOf(pagePart, number))
		l.earlier, l.earlierAt = readPage(&blocks.Reader{Rest: stored}, pageItems), number
	}
	return l.earlier
}

// at counts from the start.
func (l *list) at(i int64) []byte {
	i += l.first
	item := l.page(i / pageItems)[i%pageItems]
	if len(item) == 0 {
		item, _ = l.store.Get(l.nameOf(largePart, i))
	}
	return item
}

// push keeps the item's slice.
func (l *list) push(item []byte) {
	if len(item) >= largeItem {
		l.store.Put(l.nameOf(largePart, l.end), item)
		item = nil
	}
	if l.last = append(l.last, item); len(l.last) == pageItems {
		l.store.Put(l.nameOf(pagePart, l.end/pageItems), appendPage(nil, l.last))
		l.earlier, l.earlierAt, l.last = l.last, l.end/pageItems, nil
	}
	l.end++
}

func (l *list) forget(i int64) {
	item := &l.page(i / pageItems)[i%pageItems]
	if len(*item) == 0 {
		l.store.Delete(l.nameOf(largePart, i))
	}
	*item = nil
}

func (l *list) dropFirst() {
	l.forget(l.first)
	if l.first++; l.first%pageItems == 0 {
		l.store.Delete(l.nameOf(pagePart, l.first/pageItems-1))
	}
	l.startOverIfEmpty()
}

func (l *list) dropLast() {
	if number := l.end/pageItems - 1; len(l.last) == 0 {
		l.last, l.earlier = l.page(number), nil
		l.store.Delete(l.nameOf(pagePart, number))
	}
	l.end--
	l.forget(l.end)
	l.last = l.last[:len(l.last)-1]
	l.startOverIfEmpty()
}

func (l *list) startOverIfEmpty() {
	if l.first == l.end {
		l.first, l.end, l.last, l.earlier = 0, 0, l.last[:0], nil
	}
}

func (l *list) clear() {
	for l.len() > 0 {
		l.dropFirst()
	}
}
