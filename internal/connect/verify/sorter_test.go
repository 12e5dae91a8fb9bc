package verify

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestSorterAgreesWithAStableSort(t *testing.T) {
	for _, count := range []int{0, 1, 7, 500, 20_000} { // the last needs more runs than one merge can read
		random := rand.New(rand.NewPCG(uint64(count), 1))
		s := &sorter{limit: 200}
		defer s.close()
		var want [][2]string
		for i := range count {
			e := [2]string{strings.Repeat("k", random.IntN(3)) + fmt.Sprint(random.IntN(count/3+1)), fmt.Sprint(i)}
			if err := s.add(key(e[0]), []byte(e[1])); err != nil {
				t.Fatal(err)
			}
			want = append(want, e)
		}
		slices.SortStableFunc(want, func(a, b [2]string) int { return cmp.Compare(a[0], b[0]) })
		for range 2 {
			var got [][2]string
			var values []string
			err := byKey(s.sorted(), func(value []byte) { values = append(values, string(value)) }, func(k key) error {
				for _, value := range values {
					got = append(got, [2]string{string(k), value})
				}
				values = nil
				return nil
			})
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("%d entries came out as %d in another order: %v", count, len(got), err)
			}
		}
	}
}

func TestSorterNamesADirectoryThatItCannotUse(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()+"/absent")
	if err := (&sorter{limit: 1}).add("k", nil); err == nil || !strings.Contains(err.Error(), "TMPDIR") {
		t.Fatalf("the error is %v", err)
	}
}
