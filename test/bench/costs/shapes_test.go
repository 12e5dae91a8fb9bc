//go:build integration && linux

package costs

import (
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"strings"
)

type kind int

const (
	integer kind = iota
	fraction
	text
	boolean
	kinds
)

// role says what the queries can rely on in a column.
type role int

const (
	filler role = iota
	id          // counts the records
	group       // has up to a thousand values
	amount      // is random, and below a bound, so that it can name the id of a table's row
)

type column struct {
	name  string
	kind  kind
	role  role
	width int // the most digits or letters
}

// shape has the columns of a record. Each shape has the same id, group and amount, in places of its own.
type shape []column

// shapes are all that a seed decides.
type shapes struct {
	seed                uint64
	short, narrow, wide shape // with 4, 8 and 60 columns
	letters             string
	names               *strings.Replacer // turns {id}, {group} and {amount} into the names of those columns
}

func drawShapes(seed uint64) *shapes {
	random := rand.New(rand.NewPCG(seed, 0))
	letters := make([]byte, 1<<16)
	for i := range letters {
		letters[i] = byte('a' + random.IntN(26))
	}
	s := &shapes{seed: seed, letters: string(letters)}
	// The number makes a name unique, and keeps it from being a keyword.
	name := func(number int) string { return fmt.Sprint(s.word(random, 2+random.IntN(9)), number) }
	known := shape{{name(0), integer, id, 0}, {name(1), text, group, 4 + random.IntN(8)}, {name(2), integer, amount, 0}}
	s.names = strings.NewReplacer("{id}", known[0].name, "{group}", known[1].name, "{amount}", known[2].name)
	draw := func(columns int) shape {
		all := append(shape{}, known...)
		for len(all) < columns {
			c := column{name(len(all)), kind(random.IntN(int(kinds))), filler, 1 + random.IntN(12)}
			if c.kind == text {
				c.width *= 3
			}
			all = append(all, c)
		}
		random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		return all
	}
	s.short, s.narrow, s.wide = draw(4), draw(8), draw(60)
	return s
}

func (s *shapes) word(random *rand.Rand, length int) string {
	return s.letters[random.IntN(len(s.letters)-length):][:length]
}

// cell is a column's value. The number of a fraction counts hundredths.
type cell struct {
	number int64
	text   string
}

// batch describes records with consecutive ids.
type batch struct {
	first, count int
	amounts      int // the bound of the amounts
}

// records returns each record's id and cells, which the next one overwrites. The same batch always has the same values.
func (s *shapes) records(columns shape, b batch) iter.Seq2[int, []cell] {
	return func(yield func(int, []cell) bool) {
		random := rand.New(rand.NewPCG(s.seed, uint64(b.first)+1))
		cells := make([]cell, len(columns))
		for n := b.first; n < b.first+b.count; n++ {
			for i, c := range columns {
				cells[i] = s.drawCell(random, c, n, b.amounts)
			}
			if !yield(n, cells) {
				return
			}
		}
	}
}

func (s *shapes) drawCell(random *rand.Rand, c column, n, amounts int) cell {
	switch {
	case c.role == id:
		return cell{number: int64(n)}
	case c.role == group:
		return cell{text: s.letters[random.IntN(1000):][:c.width]}
	case c.role == amount:
		return cell{number: int64(random.IntN(amounts))}
	case c.kind == text:
		return cell{text: s.word(random, 1+random.IntN(c.width))}
	case c.kind == boolean:
		return cell{number: random.Int64N(2)}
	}
	return cell{number: random.Int64N(int64(math.Pow10(c.width)))}
}
