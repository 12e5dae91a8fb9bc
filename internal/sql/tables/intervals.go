package tables

import (
	"math/big"
	"regexp"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// intervalType is that of a database's intervals, which are read as seconds, so that they compare by length.
var intervalType = value.Type{Kind: value.Decimal, Precision: 23, Scale: 6}

// isoInterval matches the text that debezium.Text gives an interval. Each part has its own sign.
var isoInterval = regexp.MustCompile(
	`^P(?:(-?\d{1,10})Y)?(?:(-?\d{1,10})M)?(?:(-?\d{1,10})D)?T(?:(-?\d{1,10})H)?(?:(-?\d{1,10})M)?(-?\d{1,10}(?:\.\d{1,6})?)S$`)

// intervalUnits has the seconds of each part. A month has 30.4375 days, as when a source sends intervals as numbers.
var intervalUnits = []int64{12 * 2_629_800, 2_629_800, 86_400, 3600, 60, 1}

// intervalSeconds takes text that matches isoInterval, and returns a decimal.
func intervalSeconds(text string) string {
	var total big.Rat
	for i, part := range isoInterval.FindStringSubmatch(text)[1:] {
		if n, isGiven := new(big.Rat).SetString(part); isGiven {
			total.Add(&total, n.Mul(n, big.NewRat(intervalUnits[i], 1)))
		}
	}
	return total.FloatString(intervalType.Scale)
}
