name: change
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  change:
    uses: ./.github/workflows/stage.yml
    with:
      stage: change
