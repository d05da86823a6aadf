package unpack

import "io/fs"

// umask is empty, because files get the permissions of their folder.
var umask fs.FileMode
