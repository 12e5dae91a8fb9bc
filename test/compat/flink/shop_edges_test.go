//go:build integration

package flink

import (
	"fmt"
	"time"
)

// addSharedKeys writes the inputs of keys.sql. Each customer has ten rows, of which two change and one is deleted.
func (s *shop) addSharedKeys() {
	event := func(id int, op, before, after string) {
		value := fmt.Appendf(nil, `{"before":%s,"after":%s,"source":{"ts_ms":1714550400000},"op":%q}`, before, after, op)
		s.add("db.shared", id%4, fmt.Appendf(nil, `{"customer":%d}`, id%4), value)
		s.add("db.keyless", id, nil, value)
	}
	row := func(id, cents int) string { return fmt.Sprintf(`{"id":%d,"customer":%d,"cents":%d}`, id, id%4, cents) }
	for id := range 40 {
		event(id, "c", "null", row(id, id%3))
		s.add("shop.mixed", id, fmt.Appendf(nil, `{"id":%d,"try":1}`, id), []byte(row(id, id%3)))
	}
	for id := range 12 {
		if id < 8 {
			event(id, "u", row(id, id%3), row(id, 100+id))
			s.add("shop.mixed", id, fmt.Appendf(nil, `{"try":2,"id":%d}`, id), []byte(row(id, 100+id)))
			continue
		}
		event(id, "d", row(id, id%3), "null")
		s.add("db.shared", id%4, fmt.Appendf(nil, `{"customer":%d}`, id%4), nil)
		s.add("shop.mixed", id, fmt.Appendf(nil, `{"id":"%d"}`, id), nil)
	}
}

// addReadings writes the input of precisions.sql. Each millisecond has two readings, so the order of a sum does not matter.
func (s *shop) addReadings() {
	for id := range 60 {
		taken := shopOpens.Add(time.Duration(id/2)*310*time.Millisecond + time.Duration(1+s.random.IntN(999_998)))
		s.add("shop.readings", id, nil, fmt.Appendf(nil, `{"id":%d,"taken":%q,"fine":%[2]q,"level":%g,"ratio":%d,"n":%d,"price":%d.%03d}`,
			id, taken.Format("2006-01-02 15:04:05.000000000"), []float64{3.3, 0.1, 16777217, 1e-5, 70.07}[id%5],
			id%3-1, id%4, s.random.IntN(150), s.random.IntN(1000)))
	}
}
