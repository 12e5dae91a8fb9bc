//go:build integration && linux

package costs

import (
	"time"
)

// quiet times grouping queries that share a topic, which gets so many records a second. The size is the number of queries.
func quiet(in input, perSecond int) work {
	return func(s *site) turn {
		f := s.newFeed(in, 1000)
		return func(queries int) (cost, error) {
			if f.queries < queries {
				for f.queries < queries {
					s.Cleanup(f.start(asJSON, "SELECT {id}, COUNT(*) AS n, MAX({amount}) AS most FROM {feed} GROUP BY {id}"))
				}
				s.check(f.await())
			}
			if perSecond == 0 {
				return f.idle()
			}
			return f.trickle(perSecond)
		}
	}
}

// idle first lets the queries settle. A record after the measurement shows that they were still running.
func (f *feed) idle() (cost, error) {
	time.Sleep(*quietTurns / 2)
	began := time.Now()
	c, _ := f.inNode(1, func() error {
		time.Sleep(*quietTurns)
		return nil
	})
	c = cost{seconds: c.seconds, per: time.Since(began).Seconds()}
	f.add(f.writer, 1)
	return c, f.await()
}

// trickle counts the seconds of its input, so that queries that fall behind do not seem cheaper.
func (f *feed) trickle(perSecond int) (cost, error) {
	gap := time.Second / time.Duration(perSecond)
	records := max(int(*quietTurns/gap), 1)
	ticks := time.Tick(gap)
	c, err := f.inNode(records, func() error {
		for range records {
			<-ticks
			f.add(f.writer, 1)
		}
		return f.await()
	})
	c.per /= float64(perSecond)
	return c, err
}
