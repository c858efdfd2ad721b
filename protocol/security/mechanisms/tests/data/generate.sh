#!/usr/bin/env bash
# Writes the signing keys, their key sets, and tokens for the user alice that expire in the year 2200. OpenSSL signs them.
set -euo pipefail
cd "$(dirname "$0")"
encode() { basenc --base64url -w0 | tr -d =; }
unhex() { basenc --base16 -d; }
claims='{"sub":"alice","iss":"test-issuer","aud":["other","kafka"],"typ":"Bearer","iat":1000,"exp":7258118400}'
unsigned() { printf '%s.%s' "$(printf '{"alg":"%s","kid":"%s"}' "$1" "$2" | encode)" "$(printf %s "$claims" | encode)"; }

openssl genpkey -quiet -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -out rsa.key
modulus=$(openssl rsa -in rsa.key -noout -modulus | cut -d= -f2 | unhex | encode)
echo "{\"keys\":[{\"kty\":\"RSA\",\"kid\":\"rsa\",\"use\":\"sig\",\"n\":\"$modulus\",\"e\":\"AQAB\"}]}" > rsa.json
text=$(unsigned RS256 rsa)
printf '%s.%s' "$text" "$(printf %s "$text" | openssl dgst -sha256 -sign rsa.key | encode)" > rsa.jwt
text=$(claims=${claims/kafka/api} unsigned RS256 rsa)
printf '%s.%s' "$text" "$(printf %s "$text" | openssl dgst -sha256 -sign rsa.key | encode)" > other-audience.jwt

openssl genpkey -quiet -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out ec.key
coordinate() { openssl pkey -in ec.key -pubout -outform DER | tail -c 64 | "$1" -c 32 | encode; }
echo "{\"keys\":[{\"kty\":\"EC\",\"kid\":\"ec\",\"use\":\"sig\",\"crv\":\"P-256\",\"x\":\"$(coordinate head)\",\"y\":\"$(coordinate tail)\"}]}" > ec.json
text=$(unsigned ES256 ec)
signature=$(printf %s "$text" | openssl dgst -sha256 -sign ec.key | openssl asn1parse -inform DER |
  awk -F: '/INTEGER/ { printf "%64s", $NF }' | tr ' ' 0 | unhex | encode)
printf '%s.%s' "$text" "$signature" > ec.jwt
