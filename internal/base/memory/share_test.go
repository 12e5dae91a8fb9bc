package memory

import "testing"

func isGranted(granted <-chan struct{}) bool {
	select {
	case <-granted:
		return true
	default:
		return false
	}
}

func TestSharesBorrowAllButEachOthersGuarantees(t *testing.T) {
	pool := NewPool(1000)
	greedy, modest := pool.NewShare(Terms{Guarantee: 10, Ceiling: 100}), pool.NewShare(Terms{Guarantee: 30, Ceiling: 50})
	for _, share := range []*Share{greedy, modest} {
		for share.TryTake(10) {
		}
	}
	if greedy.Used() != 700 || modest.Used() != 300 {
		t.Errorf("the shares have %d and %d bytes", greedy.Used(), modest.Used())
	}
	for greedy.Add(-700); modest.TryTake(10); {
	}
	if modest.Used() != 500 || pool.Used() != 500 {
		t.Errorf("the share has %d bytes, and the pool %d", modest.Used(), pool.Used())
	}
}

func TestSmallClaimsPassLargeOnesWithoutStarvingThem(t *testing.T) {
	share := NewPool(100).NewShare(Terms{Guarantee: 100, Ceiling: 100})
	share.TryTake(100)
	var large, small []<-chan struct{}
	for range 100 {
		large = append(large, share.Enqueue(&Claim{Bytes: 900, Size: 900}))
	}
	for range 100 {
		small = append(small, share.Enqueue(&Claim{Bytes: 100, Size: 100}))
	}
	for range 4 {
		share.Add(-share.Used())
	}
	if !isGranted(large[1]) || !isGranted(small[1]) || share.Waiting() != 196 {
		t.Errorf("%d claims wait", share.Waiting())
	}
}

func TestLargestHolderContinuesIfAllHoldersWait(t *testing.T) {
	share := NewPool(100).NewShare(Terms{Guarantee: 100, Ceiling: 100})
	share.TryTake(40)
	share.TryTake(60)
	newcomer, lesser := share.Enqueue(&Claim{Bytes: 1}), share.Enqueue(&Claim{Bytes: 50, Held: 40})
	if isGranted(lesser) {
		t.Fatal("the share is overdrawn while a holder can still finish")
	}
	if !isGranted(share.Enqueue(&Claim{Bytes: 50, Held: 60})) || isGranted(lesser) || isGranted(newcomer) {
		t.Errorf("%d claims wait, with %d bytes in use", share.Waiting(), share.Used())
	}
}
