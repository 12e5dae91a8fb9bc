package value

import "testing"

func TestUsualTimesAreParsedAsOthers(t *testing.T) {
	for _, usual := range []string{"2028-02-29T23:59:59", "0000-01-31 10:20:30.5Z", "2027-12-30 00:00:00.123456789", "2027-02-28T19:50:50Z"} {
		if ParseUsualISO([]byte(usual)).IsNull() {
			t.Errorf("%s is not usual", usual)
		}
		for i := range len(usual) + 1 {
			for _, c := range "0123456789-:.,TZ+ x" {
				for _, text := range []string{usual[:i], usual[:i] + string(c) + usual[i:], usual[:i] + string(c) + usual[min(i+1, len(usual)):]} {
					if got, want := ParseUsualISO([]byte(text)), ParseISO(text); !got.IsNull() && !isSame(got, want) {
						t.Errorf("%s is read as %v, want %v", text, got.Time(), want.Time())
					}
				}
			}
		}
	}
}
