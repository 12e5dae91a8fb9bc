package rows

import "testing"

func TestNumbersInTextAreNoFormulas(t *testing.T) {
	for cell, want := range map[string]bool{
		"-12.50": false, "+3": false, "-.5": false, "-1e-7": false, "12": false, "-1,234.50": false, "+4912345": true,
		"-": true, "-1+1": true, "-Inf": true, "-1e": true, "-E1": true, "-1\n=A1": true, "=1": true,
	} {
		if startsFormula([]byte(cell)) != want {
			t.Errorf("%q: want %t", cell, want)
		}
	}
}
