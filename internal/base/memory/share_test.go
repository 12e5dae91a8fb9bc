package memory

import "testing"

func enqueue(s *Share, c Claim) (isGranted *bool) {
	isGranted = new(bool)
	c.Granted = func() { *isGranted = true }
	s.Enqueue(&c)
	return isGranted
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
	var large, small []*bool
	for range 100 {
		large = append(large, enqueue(share, Claim{Bytes: 900, Size: 900}))
	}
	for range 100 {
		small = append(small, enqueue(share, Claim{Bytes: 100, Size: 100}))
	}
	for range 4 {
		share.Add(-share.Used())
	}
	if !*large[1] || !*small[1] || share.Waiting() != 196 {
		t.Errorf("%d claims wait", share.Waiting())
	}
}

func TestLargestHolderContinuesIfAllHoldersWait(t *testing.T) {
	share := NewPool(100).NewShare(Terms{Guarantee: 100, Ceiling: 100})
	share.TryTake(40)
	share.TryTake(60)
	newcomer, lesser := enqueue(share, Claim{Bytes: 1}), enqueue(share, Claim{Bytes: 50, Held: 40})
	if *lesser {
		t.Fatal("the share is overdrawn while a holder can still finish")
	}
	if !*enqueue(share, Claim{Bytes: 50, Held: 60}) || *lesser || *newcomer {
		t.Errorf("%d claims wait, with %d bytes in use", share.Waiting(), share.Used())
	}
}
