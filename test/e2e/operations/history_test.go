//go:build integration

package operations

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/gregorhq/gregor/internal/service/keyed"
)

// event is a record of an account. Its value is ID/AMOUNT, and unique.
type event struct {
	offset int64
	value  string
}

// account is the state after some events. The digest stands for all of them.
type account struct {
	version int64
	balance int
	digest  uint32
}

var newAccount = account{version: keyed.None}

func (a account) after(events ...event) account {
	for _, e := range events {
		_, text, _ := strings.Cut(e.value, "/")
		amount, _ := strconv.Atoi(text)
		a = account{e.offset, a.balance + amount, crc32.Update(a.digest, crc32.IEEETable, fmt.Append(nil, e))}
	}
	return a
}

type outcome string

const (
	loaded     outcome = "loaded"
	appended   outcome = "appended"
	conflicted outcome = "conflicted"
	refused    outcome = "refused" // perhaps only because the client has split the append
	unknown    outcome = "unknown"
)

// operation is a read or an append, as its client saw it.
type operation struct {
	client     string
	begin, end int64
	outcome    outcome
	seen       account // what a read returned, or an append expected
	events     []event // with offsets if they were acknowledged
	named      string  // the version in a conflict's message, if the client shows it
	answer     string
}

var accountModel = porcupine.Model{
	Init: func() any { return newAccount },
	Step: func(state, input, _ any) (bool, any) {
		switch a, o := state.(account), input.(operation); o.outcome {
		case loaded:
			return a == o.seen, a
		case conflicted:
			return a.version != o.seen.version && (o.named == "" || o.named == keyed.FormatVersion(a.version)), a
		default:
			return a == o.seen && o.events[0].offset > a.version, a.after(o.events...)
		}
	},
}

// checkHistory checks an account's operations against each other, and against the log that a consumer has read afterwards.
// The log settles unknown outcomes: such an append took effect at any time after it began, or never.
func checkHistory(history []operation, log []event) error {
	final, offsets := newAccount, map[string]int64{}
	for _, e := range log {
		if _, twice := offsets[e.value]; twice {
			return fmt.Errorf("%v is in the log twice", e)
		}
		if final, offsets[e.value] = final.after(e), e.offset; final.balance < 0 {
			return fmt.Errorf("the balance is below zero after %v", e)
		}
	}
	all := []porcupine.Operation{{Input: operation{outcome: loaded, seen: final}, Call: math.MaxInt64, Return: math.MaxInt64}}
	for _, o := range history {
		var stored []event
		for _, e := range o.events {
			if offset, ok := offsets[e.value]; ok {
				stored = append(stored, event{offset, e.value})
			}
		}
		switch {
		case o.outcome == appended && !slices.Equal(stored, o.events):
			return fmt.Errorf("an acknowledged append is lost: %+v", o)
		case stored != nil && len(stored) < len(o.events):
			return fmt.Errorf("only a part of an append is in the log: %+v", o)
		case stored != nil && o.outcome == unknown:
			o.events, o.end = stored, math.MaxInt64-1
		case stored != nil && o.outcome != appended:
			return fmt.Errorf("a refused append is in the log: %+v", o)
		case o.outcome == unknown || o.outcome == refused:
			continue
		}
		all = append(all, porcupine.Operation{Input: o, Call: o.begin, Return: o.end})
	}
	if !porcupine.CheckOperations(accountModel, all) {
		return errors.New("the history is not linearizable" + firstObstacle(all))
	}
	return nil
}

// firstObstacle describes the earliest operation that the longest valid order leaves out.
func firstObstacle(all []porcupine.Operation) string {
	_, info := porcupine.CheckOperationsVerbose(accountModel, all, 0)
	longest := slices.MaxFunc(append(info.PartialLinearizations()[0], nil), func(a, b []int) int { return len(a) - len(b) })
	first, state := all[0], accountModel.Init()
	for _, i := range longest {
		_, state = accountModel.Step(state, all[i].Input, nil)
	}
	for i, o := range all {
		if o.Return < first.Return && !slices.Contains(longest, i) {
			first = o
		}
	}
	return fmt.Sprintf(": %+v does not fit %+v", first.Input, state)
}

func TestCheckerRejectsBadHistories(t *testing.T) {
	deposit, a, b, large := event{0, "d/10"}, event{1, "a/-3"}, event{2, "b/-4"}, event{1, "l/-11"}
	funded := newAccount.after(deposit)
	op := func(result outcome, seen account, events ...event) operation {
		return operation{outcome: result, seen: seen, events: events}
	}
	for name, test := range map[string]struct {
		history []operation // one after the other, and after the deposit
		log     []event
		want    string
	}{
		"good":           {[]operation{op(appended, funded, a), op(conflicted, funded, b), op(loaded, funded.after(a))}, []event{a}, "<nil>"},
		"late or never":  {[]operation{op(unknown, funded, a), op(unknown, funded, b), op(loaded, funded)}, []event{a}, "<nil>"},
		"two winners":    {[]operation{op(appended, funded, a), op(appended, funded, b)}, []event{a, b}, "not linearizable"},
		"silent winner":  {[]operation{op(appended, funded, a), op(unknown, funded, b)}, []event{a, b}, "not linearizable"},
		"stale read":     {[]operation{op(appended, funded, a), op(loaded, funded)}, []event{a}, "not linearizable"},
		"dirty read":     {[]operation{op(unknown, funded, a), op(loaded, funded.after(a))}, nil, "not linearizable"},
		"read with gap":  {[]operation{op(appended, funded, a, b), op(loaded, funded.after(b))}, []event{a, b}, "not linearizable"},
		"false conflict": {[]operation{op(conflicted, funded, a)}, nil, "not linearizable"},
		"wrong version":  {[]operation{{outcome: conflicted, seen: newAccount, named: "7"}}, nil, "not linearizable"},
		"no writer":      {nil, []event{a}, "not linearizable"},
		"lost":           {[]operation{op(appended, funded, a)}, nil, "is lost"},
		"torn":           {[]operation{op(unknown, funded, a, b)}, []event{a}, "only a part"},
		"false refusal":  {[]operation{op(refused, funded, a)}, []event{a}, "a refused append"},
		"duplicate":      {[]operation{op(appended, funded, a)}, []event{a, {2, a.value}}, "twice"},
		"overdrawn":      {[]operation{op(appended, funded, large)}, []event{large}, "below zero"},
	} {
		history := slices.Insert(test.history, 0, op(appended, newAccount, deposit))
		for i := range history {
			history[i].begin, history[i].end = int64(2*i), int64(2*i+1)
		}
		if err := checkHistory(history, slices.Insert(test.log, 0, deposit)); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%s: got %v, want %s", name, err, test.want)
		}
	}
}
