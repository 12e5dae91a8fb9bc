package sequences

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/blocks/blockstest"
)

func TestListIsLikeASlice(t *testing.T) {
	for seed := range uint64(30) {
		random, store := rand.New(rand.NewPCG(seed, 0)), blockstest.NewStore()
		var l list
		var want [][]byte
		l.load(store, []byte("key"), 0, nil)
		for step := range 3000 {
			isGrowing := step/300%2 == 0
			switch choice := random.IntN(10); {
			case choice == 0:
				saved := l.append(nil)
				if len(saved) > pageItems*largeItem {
					t.Fatalf("the key's own entry has %d bytes", len(saved))
				}
				l.load(store, []byte("key"), 0, &blocks.Reader{Rest: saved})
			case len(want) == 0 || choice > 6 || choice > 2 && isGrowing:
				want = append(want, bytes.Repeat([]byte{byte(step)}, 1+random.IntN(5)/4*3*largeItem))
				l.push(want[len(want)-1])
			case choice%2 == 0:
				want = want[1:]
				l.dropFirst()
			default:
				want = want[:len(want)-1]
				l.dropLast()
			}
			if i := random.IntN(max(len(want), 1)); int(l.len()) != len(want) || len(want) > 0 && !bytes.Equal(l.at(int64(i)), want[i]) {
				t.Fatalf("seed %d, step %d: item %d of %d differs", seed, step, i, len(want))
			}
		}
		if l.clear(); len(store.Entries) > 0 {
			t.Fatalf("seed %d: an empty list has %d entries", seed, len(store.Entries))
		}
	}
}
