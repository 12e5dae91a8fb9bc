package flink

import "testing"

func TestNumbersHaveJavasNotation(t *testing.T) {
	for plain, want := range map[string]string{
		"0.00": "0", "7": "7", "10": "1E+1", "-1200.00": "-1.2E+3", "101": "101", "9.50": "9.5", "10.01": "10.01",
		"0.000001": "0.000001", "0.00000012": "1.2E-7", "-0.050": "-0.05",
	} {
		if got := javaDecimal(plain); got != want {
			t.Errorf("the decimal %s is %s, not %s", plain, got, want)
		}
	}
	for f, want := range map[float64]string{1e7: "1.0E7", -12345678.5: "-1.23456785E7", 0.00025: "2.5E-4"} {
		if got := javaDouble(f, 64); got != want || !hasJavaExponent(f) {
			t.Errorf("the double %v is %s, not %s", f, got, want)
		}
	}
}
