package serve

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestDoctorSaysWhatAVolumeAllows(t *testing.T) {
	for latency, oneProducer := range map[time.Duration]string{time.Millisecond: "60 MB/s", 4 * time.Millisecond: "20 MB/s"} {
		var d doctor
		var text strings.Builder
		d.explainLimits(latency, 120e6, 3000)
		d.write(&text)
		for _, want := range []string{"at most " + oneProducer + " to a partition", "120 MB/s in large batches, and 60 MB/s in small ones",
			"about 1,000 partitions' files", "memory allows up to 120 MB/s", "0 warnings, 0 errors"} {
			if !strings.Contains(text.String(), want) {
				t.Errorf("%q is missing from\n%s", want, &text)
			}
		}
	}
}

func TestDoctorWarnsOfLargeReadAheadOnASlowVolume(t *testing.T) {
	for _, c := range []struct {
		latency       time.Duration
		kib, warnings int
	}{{time.Millisecond, 2560, 1}, {time.Millisecond, 128, 0}, {time.Millisecond, 0, 0}, {100 * time.Microsecond, 2560, 0}} {
		var d doctor
		if d.checkReadAhead(c.latency, c.kib, "read_ahead_kb"); d.count("warning") != c.warnings {
			t.Errorf("%+v: got %v", c, d.findings)
		}
	}
}

func TestInterruptedMeasurementHasNoResult(t *testing.T) {
	probe, err := openVolumeProbe(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer probe.close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := probe.limits(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
