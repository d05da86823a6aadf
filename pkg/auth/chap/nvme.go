package chap

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
)

// NVMeKeys returns the credentials as keys for DH-HMAC-CHAP. The controller's key is empty unless the
// credentials are mutual. The results are secret.
func (c Credentials) NVMeKeys() (host, controller string) {
	if c.MutualPassword != "" {
		controller = nvmeKey(c.MutualUser, c.MutualPassword)
	}
	return nvmeKey(c.User, c.Password), controller
}

// nvmeKey returns the format that nvme_auth_extract_key reads (drivers/nvme/common/auth.c).
func nvmeKey(user, password string) string {
	key := mac([]byte(password), "nvme/"+user)
	key = binary.LittleEndian.AppendUint32(key, crc32.ChecksumIEEE(key))
	return "DHHC-1:00:" + base64.StdEncoding.EncodeToString(key) + ":"
}
