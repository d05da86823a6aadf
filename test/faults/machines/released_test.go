//go:build vm

package machines

import (
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/test/docs/markdown"
)

const sharedPage = "docs/shared-certificates.md"

// released is like lines, but reads sharedPage.
func (c *cluster) released(section string, n int) []string {
	c.t.Helper()
	text, err := os.ReadFile(filepath.Join(c.node.root, sharedPage))
	if err != nil {
		c.t.Fatal(err)
	}
	defer func(page markdown.Doc) { c.page = page }(c.page)
	c.page = markdown.Parse(string(text))
	return c.lines(section, n)
}
