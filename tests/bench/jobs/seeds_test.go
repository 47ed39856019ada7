package main

import "testing"

// People refer to a workload by its seed, so a seed must keep its workload.
func TestSeedsKeepTheirWorkloads(t *testing.T) {
	for seed, expected := range map[int64]string{
		1:   "1 × 8 on the leader, 1 + 1 ms: get 20000; get 150000; set 100",
		7:   "3 × 8 on all servers, 1 + 1 ms: create and delete 100; get 150000; set 3000",
		8:   "1 × 1 on a follower, 1 + 1 ms: create and delete 150000; sync",
		13:  "1 × 8 on the leader, 1 + 1 ms: multi of 3; get 600000",
		14:  "3 × 37 on all servers, 1 + 1 ms: get 150000; sync; set 100",
		46:  "1 × 8 on the leader, 1 + 1 ms: sync",
		111: "1 × 8 on a follower, 18 + 2 ms then 4.5 + 0.5 ms: create and delete watched by 5",
		128: "1 × 1 on a follower with TLS, 0.9 + 0.1 ms: set 150000 watched by 1; get 100",
	} {
		if drawn := drawWorkload(seed).String(); drawn != expected {
			t.Errorf("seed %d draws %q instead of %q", seed, drawn, expected)
		}
	}
}

func TestWorkloadsAreClassified(t *testing.T) {
	for seed, expected := range map[int64][2]bool{
		46:  {false, false},
		111: {false, false},
		120: {true, false},
		184: {true, false},
		342: {true, false},
		361: {true, true},
		14:  {false, true},
	} {
		w := drawWorkload(seed)
		if found := [2]bool{w.writesMuch(), w.canReachReadLimit()}; found != expected {
			t.Errorf("seed %d (%v) is classified as %v instead of %v", seed, w, found, expected)
		}
	}
}
