// Package bytesize formats and parses numbers of bytes, so that commands, problems and the console show the same size
// in the same way.
package bytesize

import (
	"math"
	"strconv"
	"strings"
)

// Format returns a size in decimal units, such as "512 bytes", "1.5 GB" or "120 MB".
func Format(n int64) string {
	size, unit := float64(n), "bytes"
	for _, larger := range []string{"kB", "MB", "GB", "TB", "PB", "EB"} {
		if size < 999.5 {
			break
		}
		size, unit = size/1000, larger
	}
	if size >= 10 {
		size = math.Round(size)
	}
	return strings.TrimSuffix(strconv.FormatFloat(size, 'f', 1, 64), ".0") + " " + unit
}

var units = map[string]float64{
	"": 1, "B": 1, "bytes": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12, "PB": 1e15, "EB": 1e18,
	"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
}

// Unit returns the number of bytes in a unit such as "kB" or "MiB", or 0 if the unit is unknown.
func Unit(name string) float64 { return units[name] }
