package backup

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/bucket"
)

// restoresDir has an empty object for the number of each restore. It belongs to no cluster, so it outlasts their directories.
const restoresDir = "restores"

// TakeRestoreNumber sets s.RestoreNumber to the lowest number that is suitable, and that no restore from the store has taken.
func (s *Snapshot) TakeRestoreNumber(suitable func(n int) bool) error {
	home, taken := bucket.Home{Store: s.source.Store, Cluster: restoresDir}, map[int]bool{}
	err := home.Walk("", func(name string) bool {
		n, _ := strconv.Atoi(name) // no restore has the number 0
		taken[n] = true
		return true
	})
	if err != nil {
		return err
	}
	n := 1
	for taken[n] || !suitable(n) {
		n++
	}
	s.RestoreNumber = n
	return home.Store.Put(home.Path(fmt.Sprintf("%06d", n)), 0, strings.NewReader(""))
}
