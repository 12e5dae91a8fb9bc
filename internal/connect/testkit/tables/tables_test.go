package tables

import (
	"reflect"
	"testing"
)

func TestTableDependsOnlyOnSeedAndNumber(t *testing.T) {
	for _, d := range []Database{PostgreSQL, MariaDB, MySQL} {
		want := Generate(Options{Database: d, Seed: 1, Count: 10})[7]
		if got := Generate(Options{Database: d, Seed: 1, First: 7, Count: 1})[0]; !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %v", got.Create, want.Create)
		}
		if other := Generate(Options{Database: d, Seed: 2, First: 7, Count: 1})[0]; reflect.DeepEqual(other, want) {
			t.Errorf("%s: the seed has no effect", d)
		}
	}
}

func TestFiftyTablesHaveEveryType(t *testing.T) {
	for _, d := range []Database{PostgreSQL, MariaDB, MySQL} {
		seen := map[string]bool{}
		for _, table := range Generate(Options{Database: d, Seed: 3, First: 11, Count: 50, Without: []Trait{Large, NoKey}}) {
			if table.Has(Large, NoKey) || len(table.Key) == 0 {
				t.Errorf("%s has the traits %v", table.Name, table.Traits)
			}
			for _, c := range table.Columns {
				seen[c.SQL] = true
			}
		}
		for _, each := range Types(d) {
			if !seen[each.SQL] {
				t.Errorf("%s: no column has the type %s", d, each.SQL)
			}
		}
	}
}
