#!/usr/bin/env bash
# Writes certificates that each exercise one rule of path validation, the JDK's verdicts on them, and CRLs.
# They protect nothing. Needs openssl 3, faketime and JDK 25. Run it after ../generate.sh, whose keys it uses.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export LC_ALL=C.UTF-8

cp "$here/../client.key" "$here/../server.key" .
for key in a b c; do openssl genpkey -quiet -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out $key.key; done
openssl genpkey -quiet -algorithm RSA-PSS -out pss.key
openssl genpkey -quiet -algorithm RSA-PSS -pkeyopt rsa_pss_keygen_md:sha256 -pkeyopt rsa_pss_keygen_saltlen:32 -out bound.key
openssl genpkey -quiet -algorithm ED25519 -out ed.key
openssl dsaparam -genkey -noout -out dsa.key 2048 2> /dev/null
declare -A keys above

# issue NAME KEY ISSUER SUBJECT [EXTENSION...]: ISSUER "self" makes it self-signed.
issue() {
  local name=$1 key=$2 issuer=$3 subject=$4 options
  shift 4
  read -ra options <<< "${SIGN:-}"
  keys[$name]=$key
  above[$name]=
  if [ "$issuer" != self ]; then
    options+=(-CA "$issuer.crt" -CAkey "${keys[$issuer]}.key")
    above[$name]=" $issuer${above[$issuer]}"
  fi
  printf '%s\n' '[req]' distinguished_name=dn "string_mask=${STRINGS:-utf8only}" '[dn]' '[acme]' O=Acme \
    '[qualified]' policyIdentifier=1.2.3.1 CPS=http://acme.test '[own]' "$@" > config
  faketime 2020-01-01 openssl req -x509 -utf8 -config config -extensions own -key "$key.key" -subj "$subject" \
    -days "${DAYS:-360000}" "${options[@]}" -out "$name.crt"
  echo "$name $(grep -v -- ----- "$name.crt" | tr -d '\n')" >> certificates
}
ca() { issue "$1" "$2" "$3" "${SUBJECT:-/CN=$1}" "basicConstraints=critical,CA:TRUE${LENGTH:+,pathlen:$LENGTH}" "${@:4}"; }
# client NAME ISSUER SUBJECT [EXTENSION...]: also a case.
client() {
  issue "$1" client "$2" "$3" basicConstraints=CA:FALSE "${@:4}"
  echo "$1${above[$1]}" >> cases
}
# variant NAME EXTENSION...: a reissue of the CA "team", and a case for each of the clients in $below.
variant() {
  SUBJECT=/CN=team ca "$1" b root "${@:2}"
  for chain in "${below[@]}"; do echo "$chain $1 root" >> cases; done
}

ca root a self
ca team b root
client plain team /CN=localhost

# Name constraints.
client acme team '/O=ACME/CN=an app'
client host team /CN=app.acme.test
client lookalike team /CN=notacme.test
client address team /CN=127.1.0.1
client mail team /CN=an_app/emailAddress=a@other.test
client inside team /CN=other.test 'subjectAltName=DNS:*.Acme.test,IP:127.0.0.1,email:a@acme.test,URI:spiffe://acme.test/a'
client outside team /O=Acme/CN=acme.test 'subjectAltName=DNS:other.test,IP:::1,email:a@x.acme.test,URI:http://u@x.acme.test:1'
client opaque team /CN=an_app 'subjectAltName=URI:urn:a:b,otherName:1.2.3;UTF8:a,dirName:acme'
below=(plain acme host lookalike address mail inside outside opaque)
for base in dirName:acme DNS:acme.test DNS:.acme.test IP:127.0.0.0/255.255.0.0 email:acme.test email:.acme.test \
  URI:acme.test URI:.acme.test 'otherName:1.2.3;UTF8:a'; do
  for kind in permitted excluded; do variant "$kind-${base%%[/;]*}" "nameConstraints=critical,$kind;$base"; done
done
echo "lookalike permitted-DNS:acme.test" >> cases

# Policies.
for policy in 1.2.3.1 1.2.3.2 anyPolicy; do client "has-$policy" team /CN=app "certificatePolicies=critical,$policy"; done
client qualified team /CN=app certificatePolicies=critical,@qualified
ca mapper c team certificatePolicies=1.2.3.1 policyMappings=critical,1.2.3.1:1.2.3.2
client mapped mapper /CN=app certificatePolicies=1.2.3.2
client unmapped mapper /CN=app certificatePolicies=1.2.3.1
below=(plain has-1.2.3.1 has-1.2.3.2 has-anyPolicy qualified 'mapped mapper' 'unmapped mapper')
require=policyConstraints=critical,requireExplicitPolicy
for skip in 0 1 2; do variant "require-$skip" certificatePolicies=1.2.3.1 "$require:$skip"; done
variant no-any certificatePolicies=anyPolicy "$require:0" inhibitAnyPolicy=critical,0
variant no-mapping certificatePolicies=1.2.3.1 "$require:0,inhibitPolicyMapping:0"
variant not-critical policyConstraints=requireExplicitPolicy:0

# Usage, path length and critical extensions.
SUBJECT=/CN=team ca rollover c team
client rolled rollover /CN=app
below=(plain 'mapped mapper' 'rolled rollover')
LENGTH=0 variant length-0
variant for-servers extendedKeyUsage=critical,serverAuth
DAYS=1 variant expired
printf '%s\n' 'plain expired' 'mapped mapper length-0' 'mapped team mapper root' >> cases
client netscape-server root /CN=app nsCertType=server
client netscape-client root /CN=app nsCertType=client
client critical-points root /CN=app crlDistributionPoints=critical,URI:http://acme.test
client malformed-policy root /CN=app 2.5.29.32=DER:05:00
client nameless root / subjectAltName=DNS:a
client nameless-critical root / subjectAltName=critical,DNS:a

# Reissued roots.
client by-serial root /CN=app authorityKeyIdentifier=keyid,issuer:always
STRINGS=nombstr SUBJECT='/CN= ROOT' ca printable a self
STRINGS=MASK:0x800 SUBJECT=/CN=root ca bmp a self
SUBJECT=/CN=ｒoot ca full-width a self
SUBJECT=/CN=root ca other-key-id a self subjectKeyIdentifier=0102
for root in printable bmp full-width other-key-id; do printf '%s\n' "plain team $root" "by-serial $root" >> cases; done

# Signatures.
for key in server pss bound ed dsa; do
  ca "$key-key" $key root
  client "below-$key-key" "$key-key" /CN=app
done
SIGN='-sigopt rsa_padding_mode:pss' client pss-longest-salt server-key /CN=app
SIGN='-sha384 -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:20 -sigopt rsa_mgf1_md:sha256' client pss-mixed server-key /CN=app
for digest in sha224 sha512 sha3-256; do
  for issuer in server-key root; do SIGN=-$digest client "$digest-by-$issuer" $issuer /CN=app; done
done

# crl FILE ISSUER [REVOKED]
crl() {
  local command=(faketime 2020-01-01 openssl ca -config config -cert "$2.crt" -keyfile "${keys[$2]}.key")
  printf '%s\n' '[ca]' default_ca=own '[own]' database=index default_md=sha256 > config
  : > index
  [ $# = 2 ] || "${command[@]}" -revoke "$3.crt" &> /dev/null
  "${command[@]}" -gencrl -crldays "${DAYS:-360000}" -out "$here/$1.crl" 2> /dev/null
}
crl root root
crl team team host
crl revokes-plain team plain
crl revokes-team root team
crl other-key rollover
DAYS=1 crl expired team
openssl crl -in "$here/root.crl" -outform DER -out root.crl

openssl pkcs12 -export -inkey client.key -in plain.crt -passout pass:secret -out imported.p12
keytool -importcert -noprompt -file team.crt -keystore imported.p12 -storepass secret 2> /dev/null
cp root.crt root.crl imported.p12 "$here"
cp certificates "$here/certificates.txt"
java "$here/Verdicts.java" cases > "$here/verdicts.txt"
