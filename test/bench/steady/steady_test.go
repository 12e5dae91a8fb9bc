package steady

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func TestWarmUpEndsWhenSystemIsSteady(t *testing.T) {
	rule := Rule{Min: 6 * time.Second, Max: 40 * time.Second, Span: 3 * time.Second}
	for _, c := range []struct {
		name   string
		rule   Rule
		second func(n float64) (rate, compiling float64)
		want   WarmUp
	}{
		{"flat", rule, func(float64) (float64, float64) { return 100, 0 }, WarmUp{Seconds: 6}},
		{"minimum", Rule{Min: 9 * time.Second, Max: time.Minute, Span: time.Second},
			func(float64) (float64, float64) { return 100, 0 }, WarmUp{Seconds: 9}},
		{"rises for 10 s", rule, func(n float64) (float64, float64) { return min(n, 10), 0 }, WarmUp{Seconds: 14}},
		{"one stall while rising", rule, func(n float64) (float64, float64) {
			if n == 6 {
				return 0, 0
			}
			return min(n, 10), 0
		}, WarmUp{Seconds: 14}},
		{"plateau while compiling", rule, func(n float64) (float64, float64) {
			if n <= 20 {
				return 100, 0.9
			}
			return 700, 0.01
		}, WarmUp{Seconds: 25}},
		{"never stops rising", rule, func(n float64) (float64, float64) { return n, 0 }, WarmUp{Seconds: 40, Capped: true}},
		{"does no work", rule, func(float64) (float64, float64) { return 0, 0 }, WarmUp{Seconds: 40, Capped: true}},
	} {
		n := 0.0
		got, err := c.rule.Warm(func() (Window, error) {
			n++
			rate, compiling := c.second(n)
			return Window{Seconds: 1, Rate: rate, Compiling: compiling}, nil
		})
		if err != nil || got != c.want {
			t.Errorf("%s: got %+v, %v, want %+v", c.name, got, err, c.want)
		}
	}
}

func TestWarmUpReturnsErrorOfLoad(t *testing.T) {
	failed := errors.New("failed")
	if _, err := (Rule{Max: time.Minute}).Warm(func() (Window, error) { return Window{}, failed }); !errors.Is(err, failed) {
		t.Errorf("got %v", err)
	}
}

func TestEachSystemGoesFirstInTurn(t *testing.T) {
	for round, want := range [][]int{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}, {1, 2, 3}} {
		if got := Order([]int{1, 2, 3}, round); !slices.Equal(got, want) {
			t.Errorf("round %d: got %v, want %v", round, got, want)
		}
	}
}

func TestSummarize(t *testing.T) {
	for _, c := range []struct {
		values []float64
		want   Summary
		spread float64
		noisy  bool
	}{
		{nil, Summary{}, 0, false},
		{[]float64{105, 95, 100}, Summary{100, 95, 105, 3}, 0.1, false},
		{[]float64{9, 11, 7, 12}, Summary{10, 7, 12, 4}, 0.5, true},
	} {
		if got := Summarize(c.values); got != c.want || got.Spread() != c.spread || got.Noisy() != c.noisy {
			t.Errorf("%v: got %+v with spread %v", c.values, got, got.Spread())
		}
	}
}

func TestOnlyCompilerThreadsCount(t *testing.T) {
	tasks := t.TempDir()
	for id, name := range map[string]string{"1": "java", "2": "C1 CompilerThre", "3": "C2 CompilerThre"} {
		dir := filepath.Join(tasks, id)
		if err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, "comm"), []byte(name+"\n"), 0o644),
			os.WriteFile(filepath.Join(dir, "schedstat"), []byte("1000000000 500000000 7\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if got := compilerSeconds(tasks); got != 3 {
		t.Errorf("got %v s, want 3", got)
	}
}
