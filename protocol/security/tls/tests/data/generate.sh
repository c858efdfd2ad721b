#!/usr/bin/env bash
# Writes the certificates and stores of the TLS tests into this folder. They protect nothing. Needs openssl 3, keytool and faketime.
# All are valid from 2020 for a hundred years, except those named "expired" and "future".
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
rm -f ./*.crt ./*.key ./*.jks ./*.p12 ./*.pem
export LC_ALL=C.UTF-8

CA='basicConstraints=critical,CA:TRUE'
LOCAL='subjectAltName=DNS:localhost,IP:127.0.0.1'
key() { openssl genpkey -quiet -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$1.key"; }
# issue NAME KEY ISSUER SUBJECT [EXTENSION...]: without extensions it is version 1. ISSUER "self" makes it self-signed.
issue() {
  local name=$1 key=$2 issuer=$3 subject=$4 options=(-CA "$3.crt" -CAkey "${ISSUER_KEY:-$3}.key")
  shift 4
  [ "$issuer" != self ] || options=(-key "$key.key")
  [ $# = 0 ] || { printf '%s\n' "$@" > extensions; options+=(-extfile extensions); }
  openssl req -new -utf8 -multivalue-rdn -key "$key.key" -subj "$subject" |
    faketime "${FROM:-2020-01-01}" openssl x509 -req -days "${DAYS:-36500}" "-${DIGEST:-sha256}" "${options[@]}" -out "$name.crt" 2> /dev/null
  rm -f extensions
}

for name in ca other-ca middle client; do key $name; done
openssl genpkey -quiet -algorithm RSA -out server.key
issue ca ca self /CN=ca "$CA"
issue other-ca other-ca self /CN=other-ca "$CA"
issue forged-ca other-ca self /CN=ca "$CA"
issue constrained-ca other-ca self /CN=constrained "$CA" 'nameConstraints=critical,permitted;DNS:.example'
issue server server ca /CN=node "$LOCAL"
issue renewed client ca /CN=node "$LOCAL"
issue client client ca '/DC=org/C=DE/L=München/O=Acme, Inc./OU=a+UID=b/CN= c#1/emailAddress=c@x.org' keyUsage=digitalSignature

# Intermediates, all with the key "middle".
issue middle middle ca /CN=middle "$CA,pathlen:0"
issue middle-v1 middle ca /CN=middle
issue middle-no-ca middle ca /CN=middle basicConstraints=CA:FALSE
issue middle-no-signing middle ca /CN=middle "$CA" keyUsage=digitalSignature
DAYS=1 issue middle-expired middle ca /CN=middle "$CA"
issue lower middle middle /CN=lower "$CA"

# Peers, all with the key "client". Each comes as version 1 or a CA, which takes our own path check, and as an ordinary certificate.
for kind in ordinary odd; do
  peer() {
    local name=$1 issuer=$2 extensions=(basicConstraints=CA:FALSE)
    shift 2
    [ $kind = ordinary ] || { extensions=(); [ $# = 0 ] || extensions=("$CA"); }
    issue "$kind-$name" client "$issuer" /CN=localhost "${extensions[@]}" "$@"
  }
  peer good ca
  peer any-usage ca extendedKeyUsage=anyExtendedKeyUsage
  peer server-usage ca extendedKeyUsage=serverAuth
  peer client-usage ca extendedKeyUsage=clientAuth
  peer no-signature ca keyUsage=keyEncipherment
  peer unknown-critical ca 1.2.3.4=critical,DER:05:00
  peer other-name ca subjectAltName=DNS:other
  peer self-signed self
  peer below-middle middle
  ISSUER_KEY=middle peer below-lower lower
  ISSUER_KEY=other-ca peer forged forged-ca
  ISSUER_KEY=other-ca peer constrained constrained-ca
  DIGEST=sha1 peer sha1 ca
  DAYS=1 peer expired ca
  FROM=2200-01-01 peer future ca
done

# Issuers that each break one rule. They have the key "server", but for the weak one.
openssl genpkey -quiet -algorithm RSA -pkeyopt rsa_keygen_bits:1024 -out weak.key
issue weak-ca weak self /CN=weak "$CA"
issue root server self /CN=root "$CA"
ISSUER_KEY=server issue branch server root /CN=branch "$CA"
ISSUER_KEY=server issue branch-mail server root /CN=branch "$CA" extendedKeyUsage=emailProtection
ISSUER_KEY=server issue branch-critical server root /CN=branch "$CA" 1.2.3.4=critical,DER:05:00
ISSUER_KEY=server issue branch-constrained server root /CN=branch "$CA" 'nameConstraints=critical,permitted;DNS:.example'
ISSUER_KEY=server FROM=2200-01-01 issue branch-future server root /CN=branch "$CA"
ISSUER_KEY=weak issue ordinary-weak client weak-ca /CN=localhost basicConstraints=CA:FALSE
ISSUER_KEY=weak issue odd-weak client weak-ca /CN=localhost
ISSUER_KEY=server issue ordinary-below-branch client branch /CN=localhost basicConstraints=CA:FALSE
ISSUER_KEY=server issue odd-below-branch client branch /CN=localhost
ISSUER_KEY=server issue odd-malformed client root /CN=localhost "$CA" 2.5.29.32=DER:05:00
ISSUER_KEY=server issue bad-name client root /CN=localhost basicConstraints=CA:FALSE 2.5.29.17=DER:30:03:82:01:ff
rm weak.key

password=(-passout pass:secret)
openssl pkcs12 -export -inkey server.key -in server.crt -certfile ca.crt "${password[@]}" -out server.p12
openssl pkcs12 -export -legacy -inkey server.key -in server.crt "${password[@]}" -out legacy.p12
openssl pkcs12 -export -inkey server.key -in server.crt -passout pass: -out empty-password.p12
openssl pkcs12 -export -nokeys -in ca.crt "${password[@]}" -out untrusted.p12
keytool -importkeystore -srckeystore server.p12 -srcstorepass secret -srcalias 1 -destkeystore server.jks -deststoretype JKS \
  -deststorepass störe-secret -destkeypass key-secret 2> /dev/null
keytool -importcert -noprompt -file ca.crt -keystore trust.jks -storetype JKS -storepass secret 2> /dev/null
keytool -importcert -noprompt -file ca.crt -keystore trust.p12 -storetype PKCS12 -storepass secret 2> /dev/null
cat server.key server.crt > server.pem
cat client.crt client.key > client.pem
cat client.key renewed.crt > renewed.pem
{ openssl pkey -in server.key -traditional; cat server.crt; } > pkcs1.pem
{ openssl pkcs8 -topk8 -in server.key "${password[@]}"; cat server.crt; } > pbes2.pem
{ openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -in server.key "${password[@]}"; cat server.crt; } > 3des.pem
rm ca.key other-ca.key middle.key
