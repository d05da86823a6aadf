package writecache

import (
	"errors"
	"fmt"
	"strconv"
)

// Operation codes and fields from the NVMe base specification.
const (
	nvmeFlush       = 0x00
	nvmeIdentify    = 0x06
	nvmeSetFeatures = 0x09
	nvmeGetFeatures = 0x0a

	identifyController = 1
	identifyBytes      = 4096
	vwcOffset          = 525
	cacheFeature       = 6
	saveFeature        = 1 << 31
)

// nvmeController is one path to a namespace. Its setting applies to all its namespaces. The kernel
// sends flushes to a controller that has a cache, even if the cache is off.
type nvmeController struct {
	device
	controller string
}

func (c nvmeController) String() string { return c.controller }

func (c nvmeController) isOn() (bool, error) {
	identity := make([]byte, identifyBytes)
	if _, err := c.nvme(c.controller, nvmeCommand{opcode: nvmeIdentify, dword10: identifyController}, identity); err != nil {
		return false, err
	}
	if identity[vwcOffset]&1 == 0 {
		return false, nil
	}
	value, err := c.nvme(c.controller, nvmeCommand{opcode: nvmeGetFeatures, dword10: cacheFeature}, nil)
	return value&1 != 0, err
}

// turnOff also flushes first, because a controller may ignore a flush once its cache is off.
func (c nvmeController) turnOff() error {
	if err := c.flush(); err != nil {
		return err
	}
	_, err := c.nvme(c.controller, nvmeCommand{opcode: nvmeSetFeatures, dword10: cacheFeature | saveFeature}, nil)
	if errors.Is(err, errRefused) {
		_, err = c.nvme(c.controller, nvmeCommand{opcode: nvmeSetFeatures, dword10: cacheFeature}, nil)
	}
	if err != nil {
		return fmt.Errorf("cannot set feature %d: %w", cacheFeature, err)
	}
	return c.flush()
}

func (c nvmeController) flush() error {
	value, err := c.read("nsid")
	if err != nil {
		return err
	}
	id, err := strconv.ParseUint(value, 10, 32)
	if err == nil {
		_, err = c.nvme(c.name, nvmeCommand{opcode: nvmeFlush, namespace: uint32(id)}, nil)
	}
	if err != nil {
		return fmt.Errorf("cannot flush the cache: %w", err)
	}
	return nil
}
