package zfs

import "context"

// HasMultihost reports whether ZFS refuses to import a dataset's pool while another host uses it; see zpoolprops(7).
// After UseModule, it normally starts no process.
func (c *Client) HasMultihost(ctx context.Context, dataset string) (isOn bool, _ error) {
	done, err := c.viaModule(ctx, "get", func() bool {
		properties, err := c.module.poolProperties(PoolOf(dataset))
		entry, _ := properties["multihost"].(nvlist) // the module omits a property that was never set
		isOn = entry["value"] == uint64(1)
		return err == nil
	})
	if done || err != nil {
		return isOn, err
	}
	value, err := c.PoolProperty(ctx, dataset, "multihost")
	return value == "on", err
}

func (m *hostModule) poolProperties(pool string) (list nvlist, err error) {
	err = m.use(func(c *connection) error {
		list, err = c.readKept(iocPoolProperties, pool, 0, keepAll)
		return err
	})
	return list, err
}
