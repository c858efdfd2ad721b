services:
  kafka:
    image: corelog
    ports: ["9092:9092"]
x-test:
  log: [cluster=5L6g3nShT-eMCtK--X86sw]
