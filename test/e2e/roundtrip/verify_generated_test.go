//go:build integration

package roundtrip

import (
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/incremental"
)

var verified = flag.Int("verified", 2, "the number of tables in each group whose copies are also verified and repaired")

// unverifiable has words from the documented reasons for which a table cannot be verified.
var unverifiable = []string{"floating-point"}

// verifyCopies checks that a verification agrees with the database about the copies of some tables, whatever types they have.
// It then has the tables emptied without records, so that a repair has to delete each kind of key.
func (r *trip) verifyCopies(refusals []refusal) {
	left := *verified
	for _, t := range r.tables {
		isRefused := slices.ContainsFunc(refusals, func(one refusal) bool { return one.table == t.Name })
		definition := strings.Join(t.Create, " ")
		sharesCopy := strings.Contains(definition, "INHERITS") || strings.Contains(definition, "PARTITION OF") && !r.viaRoot
		if left == 0 || r.polled || t.mode == "insert" || isRefused || sharesCopy {
			continue
		}
		v := r.verifyTable(t.Name, t.mode, false)
		if v.State == incremental.Failed && slices.ContainsFunc(unverifiable, func(s string) bool { return strings.Contains(v.Error, s) }) {
			continue
		}
		left--
		if !v.Equal {
			r.Errorf("%s\nis equal to its copy, but the result is %+v", strings.Join(t.Create, "\n"), v)
			continue
		}
		r.unlogged("DELETE FROM " + t.Name)
		v = r.verifyTable(t.Name, t.mode, true)
		var rows int
		if len(v.Found) > 0 {
			r.check(r.db.QueryRow(fmt.Sprintf("SELECT count(*) FROM %s.%s", r.copies(), t.Name)).Scan(&rows))
		}
		if !v.Equal || rows > 0 {
			r.Errorf("%s\nhas %d rows in its copy after a repair with the result %+v", strings.Join(t.Create, "\n"), rows, v)
		}
	}
}
