package jdbc

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/test/harness/bubble"
)

func TestFailedAlterationsPause(t *testing.T) {
	locked := &pgconn.PgError{Code: "55P03"}
	for name, c := range map[string]struct {
		err    error
		takes  time.Duration
		starts string // in seconds
	}{
		"no lock":            {locked, lockWait, "[0 3 7 13 23 41 75 137 199 261]"},
		"no lock at the end": {locked, lockWait + 10*time.Second, "[0 13 125 237]"},
		"canceled":           {errors.Join(&pgconn.PgError{Code: "57014"}, errRewriteCanceled), time.Second, "[0]"},
	} {
		bubble.Test(t, func(t *testing.T) {
			s := &sink{db: &database{dialect: &postgres{}}, setbacks: map[string]setback{}}
			var starts []float64
			for first := time.Now(); time.Since(first) < 5*time.Minute; time.Sleep(time.Second) {
				err := s.attempt(name, func() error {
					starts = append(starts, time.Since(first).Seconds())
					time.Sleep(c.takes)
					return c.err
				})
				if !errors.Is(err, c.err) {
					t.Fatalf("%s: got %v", name, err)
				}
			}
			if fmt.Sprint(starts) != c.starts {
				t.Errorf("%s: got attempts at %v, want %s", name, starts, c.starts)
			}
		})
	}
}
