package controller

import (
	"cmp"
)

// Label names the dataset in a table or message.
func (h KeyHolder) Label() string {
	if h.Deleted {
		return h.Volume + " (deleted)"
	}
	return cmp.Or(h.Volume, h.Dataset)
}
