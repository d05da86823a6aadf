package restic

import "testing"

func TestPlace(t *testing.T) {
	sound, lost, unknown := piece{bytes: 10}, piece{7, true}, piece{isLost: true}
	equal(t, must(place([]piece{lost, sound, lost}, 24)), []step{{zeros: 7}, {copied: 10}, {zeros: 7}})
	equal(t, must(place([]piece{sound, unknown, lost, sound}, 30)), []step{{copied: 10}, {zeros: 3}, {zeros: 7}, {copied: 10}})
	equal(t, must(place([]piece{unknown, sound, lost, unknown, sound}, 40)), []step{{zeros: 30, skipped: 10}, {copied: 10}})
	fails(t, errOf(place([]piece{sound, lost}, 18)), "do not add up")
	fails(t, errOf(place([]piece{sound, unknown}, 10)), "do not add up")
}
