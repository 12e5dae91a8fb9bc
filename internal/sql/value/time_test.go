package value

import "testing"

// Stored queries depend on which texts are times.
func TestSpellingsOfTimes(t *testing.T) {
	for text, want := range map[string]Kind{
		"2028-02-29": Date, "2028-02-29 09:30": Timestamp, "2028-02-29T09:30:00,1234567891": Timestamp, "2028-02-29T09:30+01": TimestampLTZ,
		"2028-02-29T9:30": Null, "2028-02-29t09:30": Null, "2028-02-29T09:30z": Null, "20280229T093000": Null, "09:30": Null,
	} {
		if got := ParseISO(text).Kind(); got != want {
			t.Errorf("ParseISO(%q) has the kind %v, want %v", text, got, want)
		}
	}
	for text, want := range map[string]Kind{" 9:30": Time, "09:30:00.1234567891": Time, "09:30Z": Null, "2028-02-29 09:30": Null} {
		if got := ParseTimeOfDay(text).Kind(); got != want {
			t.Errorf("ParseTimeOfDay(%q) has the kind %v, want %v", text, got, want)
		}
	}
}
