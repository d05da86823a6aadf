package api

import (
	"net/url"

	"github.com/tarn-csi/tarn/pkg/base/admin"
)

// GetPage returns the HTML body of the status page for a URL's query, on SummarySocket. It has only what the HTTP port
// would show. The caller must not trust the markup, because a sidecar can replace the socket.
const GetPage admin.Method[url.Values, admin.None, string] = "daemon/page"
