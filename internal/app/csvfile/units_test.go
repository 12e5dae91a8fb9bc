package csvfile

import (
	"strings"
	"testing"
)

func TestUnitFinderTellsUnitsFromData(t *testing.T) {
	for row, want := range map[string]bool{
		"s,°C,1": true, ",1000,EUR": true, ",kg,€": true, "text,[m/s2],": true, ",-,-": true, ",,%": true, ",m2,": true,
		"shirt,XL,": false, "Ann,SW1A 1AA,": false, "lead,<0.01,": false, "ann,heavy,1": false, "ann,kg,3": false,
		"ann,N/A,": false, "ann,-,-": false, "EUR,1,10": false, "ann,(5),1": false,
	} {
		var f UnitFinder
		f.Add(Row{Cells: strings.Split(row, ",")})
		if _, got := f.Add(Row{Cells: []string{"bob", "5", "2.50"}}); got != want {
			t.Errorf("%s: got %v", row, got)
		}
	}
}
