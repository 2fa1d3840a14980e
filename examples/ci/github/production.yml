# .github/workflows/production.yml: deploys the branch main as the stack notes.
name: Production

on:
  push:
    branches: [main]

permissions:
  contents: read

jobs:
  production:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: production
    concurrency: production
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false      # keeps the token out of the build context
          lfs: true
          submodules: recursive

      - name: Install Drover
        env:
          DROVER_RELEASE_URL: ${{ vars.DROVER_RELEASE_URL }}
        run: |
          curl -fsSL -o "$RUNNER_TEMP/install.sh" "${DROVER_RELEASE_URL:?}/install.sh"
          sh "$RUNNER_TEMP/install.sh" --prefix "$RUNNER_TEMP/drover" "$DROVER_RELEASE_URL"
          echo "$RUNNER_TEMP/drover/bin" >>"$GITHUB_PATH"

      - name: Deploy
        env:
          DROVER_CREDENTIALS: ${{ secrets.DROVER_CREDENTIALS }}
        run: drover stack deploy -c compose.yaml notes
