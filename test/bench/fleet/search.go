package main

import (
	"fmt"
	"math"
	"time"
)

const (
	// step is the factor between rates until the search has found one that is sustained and one that is not.
	step = 1.5
	// precision is the factor between those two at which the search ends.
	precision = 1.06
	// maxSteps bounds a search whose rates all have the same outcome.
	maxSteps = 20
)

// highestRate returns the result of the highest rate whose p99 is below the limit.
func highestRate(rate float64, limit time.Duration, measure func(rate float64) (result, error)) (best result, _ error) {
	sustained, tooHigh := 0.0, math.Inf(1)
	for range maxSteps {
		r, ok, err := sustains(rate, limit, measure)
		if err != nil {
			return result{}, err
		}
		if ok {
			best, sustained = r, rate
		} else {
			tooHigh = rate
		}
		switch {
		case tooHigh <= sustained*precision:
			return best, nil
		case sustained == 0:
			rate /= step
		case math.IsInf(tooHigh, 1):
			rate *= step
		default:
			rate = math.Sqrt(sustained * tooHigh)
		}
	}
	return result{}, fmt.Errorf("%d rates did not enclose a p99 of %v", maxSteps, limit)
}

// sustains gives a rate a second try, so that one stall of the machine does not end the search far too low.
func sustains(rate float64, limit time.Duration, measure func(rate float64) (result, error)) (r result, ok bool, err error) {
	for try := 0; try < 2 && !ok && err == nil; try++ {
		r, err = measure(rate)
		ok = err == nil && r.P99 < limit.Seconds()*1000
	}
	return r, ok, err
}
