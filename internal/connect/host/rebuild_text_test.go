package host

import (
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestConfigurationDecidesThePhaseOfARebuild(t *testing.T) {
	in := func(phase string) *QueryStatus { return &QueryStatus{Rebuild: &RebuildStatus{Phase: phase, Read: 5}} }
	if got := RebuildOf(nil, in(PhasePublish)); got != nil {
		t.Errorf("a rebuild that has ended is still %q", got)
	}
	got := RebuildOf(map[string]string{wire.QueryPhaseOption: PhaseSwitch}, in(PhaseBuild), nil, &QueryStatus{}, in(PhaseSwitch), in(PhaseSwitch))
	if want := (RebuildStatus{Phase: PhaseSwitch, Read: 10}); *got != want {
		t.Errorf("got %q, want %q", got, &want)
	}
}

func TestRebuildIsDescribedWithItsProgress(t *testing.T) {
	const building = "building the new version while the old one serves"
	for want, status := range map[string]*RebuildStatus{
		"":       nil,
		building: {Phase: PhaseBuild},
		building + ": 1200 records read, about 300 to go": {Phase: PhaseBuild, Read: 1200, Remaining: 300},
		building + " (waits for the rebuild of totals)":   {Phase: PhaseBuild, Wait: "waits for the rebuild of totals"},
		"switching to the new version: 1 record read":     {Phase: PhaseSwitch, Read: 1},
		"publishing the differences":                      {Phase: PhasePublish},
		"publishing the differences: 25% compared, 7 rows written, 2 deleted": {
			Phase: PhasePublish, Compared: 50, Total: 200, Written: 7, Deleted: 2},
		"the new version failed, and the old one serves":                   {Phase: PhaseFailed},
		"the new version failed, and the old one serves: division by zero": {Phase: PhaseFailed, Error: "division by zero\nat offset 3"},
	} {
		if got := status.String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
