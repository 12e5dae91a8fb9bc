package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/gregorhq/gregor/examples/internal/demo"
)

// bank generates payments. Honest customers pay about once a minute, in their own country and within their limits. Each
// case of fraud uses a separate account, so that the example can check which cases were detected.
type bank struct {
	s         *demo.Demo
	customers int
	started   time.Time // in whole milliseconds, like the timestamps of records

	mu      sync.Mutex
	planted map[string]string // for each account with generated fraud, the rule that should detect it
	found   int
	wrong   int
	slowest time.Duration
}

var countries = []string{"NO", "PT", "KE", "JP", "PE"}

func newBank(s *demo.Demo) *bank {
	started := time.Now().Truncate(time.Millisecond)
	return &bank{s: s, customers: max(s.Rate, 1) * 60, started: started, planted: map[string]string{}}
}

// openAccounts writes the honest customers' accounts. It is called before the first payment.
func (b *bank) openAccounts(ctx context.Context) error {
	for n := range b.customers {
		if err := demo.Produce(b.s, accounts, account(n), Account{fmt.Sprint("customer ", n), 200_00}, time.Now()); err != nil {
			return err
		}
	}
	return b.s.Flush(ctx)
}

func account(n int) string { return fmt.Sprintf("A%06d", n) }

// pay generates payments. About every two seconds, one of them is fraudulent.
func (b *bank) pay(ctx context.Context) error {
	every := max(2*b.s.Rate, 1)
	return b.s.Repeat(ctx, func(n int) error {
		if n%every == every-1 {
			return b.plantFraud(n / every)
		}
		customer := b.s.Rand.IntN(b.customers)
		return b.send(Payment{fmt.Sprint("P", n), account(customer), 1_00 + b.s.Rand.Int64N(150_00), countries[customer%len(countries)], 0})
	})
}

func (b *bank) send(p Payment) error {
	now := time.Now()
	p.AtMs = now.UnixMilli()
	return demo.Produce(b.s, payments, p.Account, p, now)
}

// plantFraud generates a case of fraud on a new account.
func (b *bank) plantFraud(n int) error {
	name := fmt.Sprintf("F%06d", n)
	rule := []string{"limit", "velocity", "travel"}[n%3]
	b.mu.Lock()
	b.planted[name] = rule
	b.mu.Unlock()
	if err := demo.Produce(b.s, accounts, name, Account{fmt.Sprint("victim ", n), 100_00}, time.Now()); err != nil {
		return err
	}
	pay := func(id int, cents int64, country string) error {
		return b.send(Payment{fmt.Sprintf("F%d-%d", n, id), name, cents, country, 0})
	}
	switch rule {
	case "limit":
		return pay(0, 950_00, "NO")
	case "velocity":
		for id := range maxPayments + 1 {
			if err := pay(id, 5_00, "NO"); err != nil {
				return err
			}
		}
		return nil
	}
	if err := pay(0, 20_00, "NO"); err != nil {
		return err
	}
	time.Sleep(2 * time.Millisecond) // the second payment must have a later timestamp than the first
	return pay(1, 20_00, "JP")
}

// showAlerts prints each alert with the time elapsed since the payment. It leaves out the payments from before this run.
func (b *bank) showAlerts(ctx context.Context) error {
	return demo.Consume(ctx, b.s, alerts, func(_ string, a Alert, paid time.Time) bool {
		if paid.Before(b.started) {
			return true
		}
		late := time.Since(paid).Round(time.Millisecond)
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.planted[a.Account] != a.Rule {
			b.wrong++
		} else {
			b.found++
			b.slowest = max(b.slowest, late)
		}
		b.s.Printf("%-9s %s  %s (%s after the payment)", a.Rule, a.Account, a.Reason, late)
		return true
	})
}

func (b *bank) report() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.s.Printf("Planted %d frauds and found %d, with %d false alarms. The slowest alert came %s after its payment.", len(b.planted), b.found, b.wrong, b.slowest)
}
