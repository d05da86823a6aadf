package main

import "github.com/tarn-csi/tarn/test/lab/realhost"

// mountPoint is the directory of the volume that is being measured.
const mountPoint = "/mnt/volume"

// step runs a function of steps.sh.
func step(name string, args ...string) (string, error) {
	return realhost.Output("test/benchio/steps.sh", append([]string{name}, args...)...)
}

// do is like step for a function that prints no result.
func do(name string, args ...string) error {
	_, err := step(name, args...)
	return err
}
