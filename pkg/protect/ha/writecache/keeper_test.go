package writecache

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheKeeperCatchesAResetBesideAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isOn atomic.Bool
		var logged atomic.Int32
		k := Keeper{Disks: []string{"hung", "stubborn", "reset"}, Log: func(string) { logged.Add(1) }, Disable: func(disk string) (bool, error) {
			switch disk {
			case "hung":
				<-t.Context().Done()
			case "stubborn":
				return false, ErrOn
			}
			return isOn.Swap(false), nil
		}}
		go k.Run(t.Context())
		time.Sleep(time.Minute)
		isOn.Store(true)
		if time.Sleep(3 * time.Second); isOn.Load() || logged.Load() != 2 {
			t.Errorf("the cache is on: %v, after %d log entries", isOn.Load(), logged.Load())
		}
	})
}
