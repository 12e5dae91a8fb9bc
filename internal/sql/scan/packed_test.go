package scan

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestPackedMapEqualsAMap(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		var packed packedMap
		model, keys, live := map[string][]string{}, 1+random.IntN(600), 0
		for step := range 5000 {
			key, length := bytes.Repeat(fmt.Append(nil, random.IntN(keys)), random.IntN(3)), random.IntN(8)
			if random.IntN(500) == 0 {
				length = random.IntN(100_000)
			}
			text := bytes.Repeat([]byte{byte(step)}, length)
			if list := model[string(key)]; list == nil || random.IntN(3) == 0 {
				packed.add(key, text)
				model[string(key)] = append(list, string(text))
			} else {
				packed.replace(key, text)
				model[string(key)] = []string{string(text)}
			}
		}
		for key, want := range model {
			var got []string
			for text := range packed.values(packed.list([]byte(key))) {
				got, live = append(got, string(text)), live+len(key)+len(text)+32
			}
			if slices.Reverse(got); !slices.Equal(got, want) {
				t.Fatalf("with the seed %d, the key %q has %.100q, want %.100q", seed, key, got, want)
			}
		}
		if lists := len(slices.Collect(packed.lists())); lists != len(model) || packed.size() > 4*live+1000 {
			t.Errorf("the seed %d gives %d keys in %d bytes, for %d keys in %d", seed, lists, packed.size(), len(model), live)
		}
	}
}

func TestNumberingDrainsKeysInTheirOrder(t *testing.T) {
	var n numbering
	var want []string
	for i := range 3000 {
		want = append(want, string(bytes.Repeat(fmt.Append(nil, i, " "), 1+i%1000/999*10_000)))
		number, isNew := n.number([]byte(want[i]))
		if again, isAgainNew := n.number([]byte(want[i/2])); number != i || !isNew || again != i/2 || isAgainNew {
			t.Fatalf("the keys %d and %d have the numbers %d and %d", i, i/2, number, again)
		}
	}
	var got []string
	for _, key := range n.drain() {
		got = append(got, string(key))
	}
	if !slices.Equal(got, want) || n.size() != 0 {
		t.Errorf("it has given %d keys, and keeps %d bytes", len(got), n.size())
	}
}
